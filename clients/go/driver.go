// Package quire is the database/sql driver for Quire, a replicated SQLite.
//
//	shop, err := sql.Open("quire", "quire://a:9001,b:9001,c:9001/shop?timeout=5s")
//
// The driver finds the leader and follows it. A write carries a request id, and the cluster
// executes each id once. So the driver can repeat a write whose answer was lost.
//
// OpenEvents takes the same connection string, for event logs, checkpoints and leases.
//
// Invariant: the driver never returns driver.ErrBadConn. After that error database/sql would
// repeat the statement, and the repeat would have a new id.
package quire

import (
	"context"
	"crypto/tls"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Time limit of a call with all its retries, unless the context has a deadline.
	defaultTimeout = 15 * time.Second
	// Time limit for one address to accept a connection and name the leader.
	probeTimeout = 3 * time.Second
	// Time limit for the end of an interrupted query, if closing its socket loses nothing.
	interruptTimeout = time.Second
	// After this silence, a call checks whether its node is frozen.
	silenceMax = 1100 * time.Millisecond
	// Shortest time between two such checks of one node.
	checkInterval = time.Second
	// Time that a near node has to answer before the client also asks the other nodes.
	headStart = 400 * time.Millisecond
	// The node adds a socket's idle time to the age of a request id. After this idle time the
	// driver sends a small request first. Otherwise a new id could seem too old.
	idleBeforeWriteMax = time.Second
	// Limits of the pause between two attempts.
	pauseMin, pauseMax = 5 * time.Millisecond, 200 * time.Millisecond
	// Largest frame in either direction, with its header.
	frameBytesMax = 64 << 20
	// Largest part of a result that the driver reads ahead of the caller.
	bufferBytesMax = 64 << 20
	// SQLite's largest number of a parameter.
	parametersMax = 32766
)

func init() {
	sql.Register("quire", Driver{})
}

// Driver is registered with database/sql under the name "quire".
type Driver struct{}

// Open returns one connection. Programs use sql.Open, which shares the search for the leader.
func (d Driver) Open(dsn string) (driver.Conn, error) {
	connector, err := d.OpenConnector(dsn)
	if err != nil {
		return nil, err
	}
	return connector.Connect(context.Background())
}

// OpenConnector checks the connection string, and reads the files in it. It does not connect.
func (Driver) OpenConnector(dsn string) (driver.Connector, error) {
	c, err := newConnector(dsn)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func newConnector(dsn string) (*connector, error) {
	if tokenInURL.MatchString(dsn) {
		return nil, errors.New("quire: the connection string must not contain a token: use token_file")
	}
	location, settings, _ := strings.Cut(strings.TrimPrefix(dsn, "quire://"), "?")
	// An address may be the path of a socket, so the name follows the last slash.
	slash := strings.LastIndexByte(location, '/')
	if !strings.HasPrefix(dsn, "quire://") || slash < 0 || slash == len(location)-1 {
		return nil, fmt.Errorf("quire: %q is invalid: write quire://host:port,host:port/database", dsn)
	}
	c := &connector{
		addresses: strings.Split(location[:slash], ","),
		database:  location[slash+1:],
		timeout:   defaultTimeout,
		pragmas:   map[string]string{},
	}
	for _, address := range c.addresses {
		if _, port, _ := net.SplitHostPort(address); port == "" && networkOf(address) == "tcp" {
			return nil, fmt.Errorf("quire: the address %q has no port: write host:port", address)
		}
	}
	for _, setting := range strings.Split(settings, "&") {
		if setting != "" && !c.applySetting(setting) {
			return nil, fmt.Errorf("quire: the setting %q is invalid: use read (linearizable, "+
				"lease, local), timeout (5s, 500ms), create and foreign_keys (true, false), "+
				"times (utc, offset), or a path in ca_file, cert_file, key_file or token_file; "+
				"the driver's README lists the settings of mattn/go-sqlite3 that work too", setting)
		}
	}
	var err error
	if c.tls, err = c.files.readTLSConfig(); err != nil {
		return nil, err
	}
	if c.token, err = c.files.readToken(); err != nil {
		return nil, err
	}
	return c, nil
}

// connector is the state that all connections of one sql.DB share.
type connector struct {
	addresses  []string
	database   string
	timeout    time.Duration
	readLevel  *uint64 // nil for the level of the database.
	helloFlags atomic.Uint64
	files      credentialFiles
	tls        *tls.Config // nil for plain text.
	token      string      // Empty without a token.
	watchdog   watchdog
	dialTime   atomic.Int64  // That of the last socket.
	cluster    atomic.Uint64 // The clusterID that the last vote has chosen.

	pragmas    map[string]string // First statement of each connection, for each setting.
	readOnly   bool              // All transactions are read-only.
	defersLock bool              // A transaction takes the write lock at its first write.
	location   *time.Location    // Zone of the times that are read. May be nil.

	times        timeForm
	timesChecked atomic.Pointer[time.Time] // When no column of times was found to hold offsets.

	mutex  sync.Mutex
	leader string // Address of the last known leader, or empty.
}

// applySetting returns false if the key or the value is invalid.
func (c *connector) applySetting(setting string) (valid bool) {
	switch key, value, _ := strings.Cut(setting, "="); key {
	case "read":
		c.readLevel = new(uint64)
		*c.readLevel, valid = map[string]uint64{"linearizable": 0, "lease": 1, "local": 2}[value]
	case "create":
		var flags uint64
		flags, valid = map[string]uint64{"true": 0, "false": helloNoCreate}[value]
		c.helloFlags.Store(flags)
	case "foreign_keys":
		valid = c.setSwitch("foreign_keys", value)
	case "times":
		c.times, valid = map[string]timeForm{"utc": timesUTC, "offset": timesOffset}[value]
	case "timeout":
		timeout, err := time.ParseDuration(value)
		c.timeout, valid = timeout, err == nil && timeout > 0
	case "ca_file":
		c.files.ca, valid = decodePath(value)
	case "cert_file":
		c.files.cert, valid = decodePath(value)
	case "key_file":
		c.files.key, valid = decodePath(value)
	case "token_file":
		c.files.token, valid = decodePath(value)
	default:
		valid = c.applyMattnSetting(key, value)
	}
	return valid
}

func decodePath(value string) (path string, valid bool) {
	path, err := url.PathUnescape(value)
	return path, err == nil && path != ""
}

func (c *connector) Driver() driver.Driver { return Driver{} }

// Connect opens no socket. The first statement does that, within its own time limit.
func (c *connector) Connect(context.Context) (driver.Conn, error) {
	return c.newConn(), nil
}

func (c *connector) newConn() *conn {
	pragmas := map[string][]string{}
	for name, text := range c.pragmas {
		pragmas[name] = []string{text}
	}
	return &conn{connector: c, pragmas: pragmas}
}

// limitTime adds the timeout to a context that has no deadline.
func (c *connector) limitTime(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, limited := ctx.Deadline(); limited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, c.timeout)
}
