package quire

// This file decides which cluster the given addresses mean. Each address votes for the cluster of
// the node that answers there. A node that tells no cluster has no vote, and passes as a member of
// any.
//
// Invariant: a majority of the addresses waits for no other address.

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Wait for missing answers that could only cause a tie, or a change of the client's cluster.
	shortWait = 200 * time.Millisecond
	// Wait for missing answers that could outvote the others, as a distant cluster does a near one.
	longWait = time.Second
)

var errTie = errors.New("the addresses belong to different clusters")

// clusterID is the public id of a cluster, or 0 if it is not known.
type clusterID uint64

func (id clusterID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// admits is true unless both clusters are known, and differ.
func (id clusterID) admits(other clusterID) bool { return id == 0 || other == 0 || id == other }

// vote is the vote of one search.
type vote struct {
	chosen  *atomic.Uint64 // The client's cluster. It stays if no address votes.
	decided chan struct{}

	mutex      sync.Mutex
	unanswered int
	votes      map[clusterID][]string
	heardAt    time.Time // Of the first answer.
	isOver     bool
	cluster    clusterID
	err        error
}

func newVote(addresses int, chosen *atomic.Uint64) *vote {
	votes := map[clusterID][]string{}
	return &vote{chosen: chosen, decided: make(chan struct{}), unanswered: addresses, votes: votes}
}

// cast counts an address that has answered or failed.
func (v *vote) cast(address string, cluster clusterID, hasAnswered bool) {
	v.mutex.Lock()
	v.unanswered--
	if cluster != 0 {
		v.votes[cluster] = append(v.votes[cluster], address)
	}
	if hasAnswered && v.heardAt.IsZero() {
		v.heardAt = time.Now()
	}
	v.mutex.Unlock()
	v.count()
}

// count ends the vote if it has a result. Otherwise it returns the end of the wait, if there is one.
func (v *vote) count() (until time.Time) {
	v.mutex.Lock()
	defer v.mutex.Unlock()
	last := clusterID(v.chosen.Load())
	best, first, second := last, 0, 0
	for cluster, addresses := range v.votes {
		if len(addresses) > first {
			best, first, second = cluster, len(addresses), first
		} else if len(addresses) > second {
			second = len(addresses)
		}
	}
	lead, wait := first-second, longWait
	if lead == v.unanswered || best == last {
		wait = shortWait
	}
	isTied, isOpen := lead == 0 && first > 0, v.unanswered > 0 && lead <= v.unanswered
	switch {
	case v.isOver, isOpen && (isTied || v.heardAt.IsZero()):
		return time.Time{}
	case isOpen && time.Since(v.heardAt) < wait:
		return v.heardAt.Add(wait)
	case isTied:
		v.err = v.describeTie()
	default:
		v.cluster = best
		v.chosen.Store(uint64(best))
	}
	v.isOver = true
	close(v.decided)
	return time.Time{}
}

func (v *vote) describeTie() error {
	var found []string
	for cluster, addresses := range v.votes {
		found = append(found, fmt.Sprintf("%v at %s", cluster, strings.Join(addresses, ", ")))
	}
	sort.Strings(found)
	return fmt.Errorf("%w (%s): give only those of one cluster", errTie, strings.Join(found, "; "))
}

// wait returns the chosen cluster.
func (v *vote) wait(ctx context.Context) (clusterID, error) {
	for {
		// A later answer can break a tie, or shorten the wait. So look again soon.
		pause := verdictInterval
		if until := v.count(); !until.IsZero() && time.Until(until) < pause {
			pause = time.Until(until)
		}
		select {
		case <-v.decided:
			return v.cluster, v.err
		case <-ctx.Done():
			return 0, errors.New("too few addresses answered to tell their cluster")
		case <-time.After(pause):
		}
	}
}

// check fails unless a node that has told its cluster belongs to the chosen one.
func (v *vote) check(ctx context.Context, address string, told clusterID) error {
	if told == 0 {
		return nil
	}
	chosen, err := v.wait(ctx)
	if err == nil && !chosen.admits(told) {
		return fmt.Errorf("a node of another cluster answers at %s", address)
	}
	return err
}
