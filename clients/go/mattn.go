package quire

// This file takes the settings of mattn/go-sqlite3, so that a program keeps its connection string's
// part after the "?".
//
// Invariant: a setting does what it does there, or is refused. Only one that changes no result is
// ignored.

import (
	"net/url"
	"strconv"
	"strings"
	"time"
)

// parseSwitch takes the words that SQLite takes for on and off.
func parseSwitch(value string) (on, valid bool) {
	switch strings.ToLower(value) {
	case "true", "1", "on", "yes":
		return true, true
	case "false", "0", "off", "no":
		return false, true
	}
	return false, false
}

// setPragma makes each connection begin with a PRAGMA. The caller has checked the value.
func (c *connector) setPragma(name, value string) {
	c.pragmas[name] = "PRAGMA " + name + " = " + value
}

func (c *connector) setSwitch(pragma, value string) (valid bool) {
	on, valid := parseSwitch(value)
	c.setPragma(pragma, strconv.FormatBool(on))
	return valid
}

// refuseWrites also makes transactions read-only, because BEGIN IMMEDIATE would count as a write.
func (c *connector) refuseWrites() {
	c.readOnly = true
	c.setPragma("query_only", "true")
}

// applyMattnSetting returns false if the key or the value is invalid.
func (c *connector) applyMattnSetting(key, value string) (valid bool) {
	switch key {
	case "_foreign_keys", "_fk":
		return c.setSwitch("foreign_keys", value)
	case "_recursive_triggers", "_rt":
		return c.setSwitch("recursive_triggers", value)
	case "_case_sensitive_like", "_cslike":
		return c.setSwitch("case_sensitive_like", value)
	case "_secure_delete":
		return c.setSwitch("secure_delete", value)
	case "_busy_timeout", "_timeout":
		_, err := strconv.ParseUint(value, 10, 31)
		c.setPragma("busy_timeout", value)
		return err == nil
	case "_query_only":
		on, valid := parseSwitch(value)
		if on {
			c.refuseWrites()
		}
		return valid
	case "mode":
		if value == "ro" {
			c.refuseWrites()
		}
		if value == "ro" || value == "rw" {
			c.helloFlags.Store(helloNoCreate)
			return true
		}
		return value == "rwc"
	case "_txlock":
		// With a write-ahead log, SQLite makes no difference between exclusive and immediate.
		c.defersLock, valid = map[string]bool{"deferred": true, "immediate": false, "exclusive": false}[value]
		return valid
	case "_loc":
		c.location, valid = loadLocation(value)
		return valid
	case "_journal_mode", "_journal", "_synchronous", "_sync", "_cache_size", "_mutex", "cache":
		// The node decides how it stores and caches pages.
		return true
	}
	return false
}

func loadLocation(value string) (_ *time.Location, valid bool) {
	if strings.EqualFold(value, "auto") {
		return time.Local, true
	}
	name, err := url.PathUnescape(value)
	if err != nil {
		return nil, false
	}
	location, err := time.LoadLocation(name)
	return location, err == nil
}
