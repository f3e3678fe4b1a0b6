package quire

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// Fence is the proof of a lease. A write with a fence fails once that lease is lost.
type Fence string

// Lease lets one process at a time do a job.
type Lease struct {
	Fence Fence `json:"fence"`
	// Number is higher for each later holder. Other systems can use it to refuse an earlier holder.
	Number uint64 `json:"number"`

	events *Events
	name   string
	ttl    time.Duration
}

type leaseBody struct {
	Fence      Fence `json:"fence,omitempty"`
	TTLSeconds int64 `json:"ttl_seconds,omitempty"`
}

// TakeLease takes a lease for a time, which it rounds up to seconds. It fails with ErrLeaseHeld.
// The tables for events must exist: CreateLog makes them.
func (e *Events) TakeLease(ctx context.Context, name string, ttl time.Duration) (*Lease, error) {
	if ttl <= 0 {
		return nil, errors.New("quire: the time of a lease must be above 0")
	}
	l := &Lease{events: e, name: name, ttl: (ttl + time.Second - 1).Truncate(time.Second)}
	if err := l.call(ctx, http.MethodPost, leaseBody{TTLSeconds: l.seconds()}, l); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *Lease) seconds() int64 { return int64(l.ttl / time.Second) }

func (l *Lease) call(ctx context.Context, method string, body leaseBody, answer any) error {
	c := httpCall{method: method, route: "leases", name: &l.name, body: body}
	return l.events.call(ctx, c, answer)
}

// Renew begins the lease's time again. It fails with ErrFenced if the lease is lost.
func (l *Lease) Renew(ctx context.Context) error {
	return l.call(ctx, http.MethodPut, leaseBody{l.Fence, l.seconds()}, nil)
}

// Release frees the lease. It also succeeds if the lease is lost.
func (l *Lease) Release(ctx context.Context) error {
	return l.call(ctx, http.MethodDelete, leaseBody{Fence: l.Fence}, nil)
}

// Hold runs work, renews the lease meanwhile, and then releases it. It returns the error of work.
//
// If the lease is lost, or may have expired without a renewal, the context of work ends.
// If work then fails, Hold returns ErrFenced.
func (l *Lease) Hold(ctx context.Context, work func(context.Context) error) error {
	defer func() {
		// If this fails, the lease expires.
		ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
		defer cancel()
		l.Release(ctx)
	}()
	// The lease may be old. Its time counts from before the request, so it ends here first.
	renewedAt := time.Now()
	if err := l.renewBefore(ctx, renewedAt.Add(l.ttl)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lost := make(chan error, 1)
	go func() {
		defer cancel()
		var err error
		for err == nil && sleep(ctx, time.Until(renewedAt.Add(l.ttl/3))) {
			expiry := renewedAt.Add(l.ttl)
			renewedAt = time.Now()
			err = l.renewBefore(ctx, expiry)
		}
		lost <- err
	}()
	err := work(ctx)
	cancel()
	if cause := <-lost; err != nil && errors.Is(cause, ErrFenced) {
		return cause
	}
	return err
}

// renewBefore returns nil, the context's error, or an ErrFenced.
func (l *Lease) renewBefore(parent context.Context, expiry time.Time) error {
	ctx, cancel := context.WithDeadline(parent, expiry)
	defer cancel()
	switch err := l.Renew(ctx); {
	case err == nil, errors.Is(err, ErrFenced):
		return err
	case parent.Err() != nil:
		return parent.Err()
	default:
		return fmt.Errorf("%w: the renewal failed: %v", ErrFenced, err)
	}
}
