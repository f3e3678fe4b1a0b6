package quire

// This file reads certificates and tokens, and begins TLS.
//
// Invariant: no error contains a token.

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
)

var (
	wholeToken = regexp.MustCompile(`^qt_\w+$`)
	tokenInURL = regexp.MustCompile(`[?&]token=|qt_\w{8}_\w{32}`)

	// A new attempt would fail in the same way.
	errTLS = errors.New("TLS failed")
)

// credentialFiles has the paths from the connection string. An empty path is not set.
type credentialFiles struct{ ca, cert, key, token string }

// readToken returns an empty text if there is no token.
func (f credentialFiles) readToken() (string, error) {
	if f.token == "" {
		return "", nil
	}
	content, err := os.ReadFile(f.token)
	if err != nil {
		return "", fmt.Errorf("quire: token_file: %w", err)
	}
	token := strings.TrimSpace(string(content))
	if !wholeToken.MatchString(token) {
		return "", fmt.Errorf("quire: token_file %s has no token: use `quire user token`", f.token)
	}
	return token, nil
}

// readTLSConfig returns nil for plain text.
func (f credentialFiles) readTLSConfig() (*tls.Config, error) {
	if (f.cert == "") != (f.key == "") {
		return nil, errors.New("quire: cert_file and key_file belong together: set both")
	}
	if f.ca == "" && f.cert == "" {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.ca != "" {
		content, err := os.ReadFile(f.ca)
		if err != nil {
			return nil, fmt.Errorf("quire: ca_file: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(content) {
			return nil, fmt.Errorf("quire: ca_file %s has no certificate in PEM form", f.ca)
		}
	}
	if f.cert != "" {
		pair, err := tls.LoadX509KeyPair(f.cert, f.key)
		if err != nil {
			return nil, fmt.Errorf("quire: cert_file and key_file: %w", err)
		}
		// With config.Certificates, Go would silently leave out a certificate of another CA.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	return config, nil
}

// beginTLS demands a certificate for the host of the address. It closes plain after an error.
func (c *connector) beginTLS(
	ctx context.Context, plain net.Conn, address string,
) (net.Conn, error) {
	config := c.tls.Clone()
	config.ServerName = "localhost"
	if networkOf(address) == "tcp" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	secure := tls.Client(plain, config)
	err := secure.HandshakeContext(ctx)
	if err == nil {
		return secure, nil
	}
	plain.Close()
	var network net.Error
	broke := errors.As(err, &network) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if ctx.Err() != nil || broke && !isAlert(err) {
		return nil, describeBreak(address, err)
	}
	return nil, fmt.Errorf("%w with %s (%v)", errTLS, address, err)
}

// isAlert reports whether the node ended TLS with a reason, such as a wrong client certificate.
func isAlert(err error) bool {
	var operation *net.OpError
	return errors.As(err, &operation) && operation.Op == "remote error"
}
