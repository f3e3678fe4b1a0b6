package quire

// A frozen node never closes its sockets. This file tells a frozen node from a slow one.

import (
	"context"
	"sync"
	"time"
)

// Interval at which a waiting call looks for the result of a check.
const verdictInterval = 50 * time.Millisecond

// watchdog checks each node once per checkInterval at most, however many calls wait.
type watchdog struct {
	mutex  sync.Mutex
	checks map[string]*lastChecks // By address.
}

// lastChecks has the starts of the last check, and of the last check that found the node frozen.
type lastChecks struct{ checkedAt, frozenAt time.Time }

// wait returns true when the node is frozen, and false when the context ends.
func (w *watchdog) wait(
	ctx context.Context, address string, silentSince func() time.Time, isFrozen func() bool,
) bool {
	for pause := silenceMax; sleep(ctx, pause); {
		since := silentSince()
		if pause = silenceMax - time.Since(since); pause > 0 {
			continue
		}
		// An earlier check does not count: the node may have recovered since then.
		if w.check(address, isFrozen).After(since) {
			return true
		}
		pause = verdictInterval
	}
	return false
}

// check starts a check if one is due. It returns the last time at which the node was frozen.
func (w *watchdog) check(address string, isFrozen func() bool) time.Time {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.checks == nil {
		w.checks = map[string]*lastChecks{}
	}
	if w.checks[address] == nil {
		w.checks[address] = &lastChecks{}
	}
	last := w.checks[address]
	if now := time.Now(); now.Sub(last.checkedAt) >= checkInterval {
		last.checkedAt = now
		go func() {
			frozen := isFrozen()
			w.mutex.Lock()
			defer w.mutex.Unlock()
			if frozen && now.After(last.frozenAt) {
				last.frozenAt = now
			}
		}()
	}
	return last.frozenAt
}

// headStartAfter gives a distant node the time for a connection and an answer on top.
func headStartAfter(dialTime time.Duration) time.Duration { return headStart + 2*dialTime }

// isOvertaken reports whether the other nodes answer before a node that has a head start.
// A fixed time limit would take a slow network, or a busy client, for a frozen node.
func isOvertaken(lead time.Duration, answers, othersAnswer func(context.Context) bool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), lead+probeTimeout)
	defer cancel()
	go func() {
		if answers(ctx) {
			cancel()
		}
	}()
	return sleep(ctx, lead) && othersAnswer(ctx) && ctx.Err() == nil
}
