package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

// secure writes over TLS with a certificate and with a token, and is refused without both.
// QUIRE_TEST_CREDENTIALS names a directory with ca.pem, shop.pem, shop.key and shop.token.
func secure(ctx context.Context, w *world) error {
	dir := os.Getenv("QUIRE_TEST_CREDENTIALS")
	if dir == "" {
		return errors.New("QUIRE_TEST_CREDENTIALS is not set")
	}
	authority, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		return err
	}
	token, err := os.ReadFile(filepath.Join(dir, "shop.token"))
	if err != nil {
		return err
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "shop.pem"), filepath.Join(dir, "shop.key"))
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	anonymous := &tls.Config{RootCAs: roots}
	certified := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}

	first, err := w.writeWithTLS(ctx, certified, "shop")
	if err != nil {
		return fmt.Errorf("with the certificate: %w", err)
	}
	_, err = w.writeWithTLS(ctx, anonymous, "shop")
	// go-dqlite has no public type for an error of Open.
	if err == nil || !strings.HasSuffix(err.Error(), "(23)") {
		return fmt.Errorf("without a certificate or a token: got %v, want the code 23", err)
	}
	second, err := w.writeWithTLS(ctx, anonymous, "shop?token="+strings.TrimSpace(string(token)))
	if err != nil {
		return fmt.Errorf("with the token: %w", err)
	}
	if second != first+1 {
		return fmt.Errorf("the table has %d rows, and not %d", second, first+1)
	}
	return nil
}

// writeWithTLS inserts a row, and returns the number of rows.
func (w *world) writeWithTLS(ctx context.Context, config *tls.Config, name string) (int64, error) {
	dial := client.DialFuncWithTLS(client.DefaultDialFunc, config)
	dqlite, err := driver.New(w.store, driver.WithDialFunc(dial))
	if err != nil {
		return 0, err
	}
	connector, err := dqlite.OpenConnector(name)
	if err != nil {
		return 0, err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	if err := execAll(ctx, db, "CREATE TABLE IF NOT EXISTS secure_go(n)",
		"INSERT INTO secure_go VALUES(1)"); err != nil {
		return 0, err
	}
	return integer(ctx, db, "SELECT count(*) FROM secure_go")
}
