package quire_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"quire.invalid/quire"
	"time"
)

func zero[T any]() (value T) { return }

var _ *quire.AppendOptions
var _ **quire.Source = &new(quire.AppendOptions).Source
var _ **uint64 = &new(quire.AppendOptions).ExpectedVersion
var _ *[]quire.Selection = &new(quire.AppendOptions).NoneSince
var _ *quire.Fence = &new(quire.AppendOptions).Fence
var _ *string = &new(quire.AppendOptions).Key
var _ *quire.Appended
var _ *quire.Position = &new(quire.Appended).Position
var _ *uint64 = &new(quire.Appended).Version
var _ *quire.BackwardPage
var _ *[]quire.Event = &new(quire.BackwardPage).Events
var _ *quire.Position = &new(quire.BackwardPage).Next
var _ *uint64 = &new(quire.BackwardPage).Head
var _ *quire.Checkpoint
var _ func(ctx context.Context) error = zero[*quire.Checkpoint]().Delete
var _ func(ctx context.Context) (quire.Saved, error) = zero[*quire.Checkpoint]().Load
var _ func(ctx context.Context, move quire.Move) error = zero[*quire.Checkpoint]().Move
var _ func(part string) *quire.Checkpoint = zero[*quire.Checkpoint]().Part
var _ *quire.CheckpointInfo
var _ *string = &new(quire.CheckpointInfo).Name
var _ *string = &new(quire.CheckpointInfo).Part
var _ *string = &new(quire.CheckpointInfo).Kind
var _ *string = &new(quire.CheckpointInfo).Log
var _ *quire.Position = &new(quire.CheckpointInfo).Position
var _ **uint64 = &new(quire.CheckpointInfo).Head
var _ **uint64 = &new(quire.CheckpointInfo).Lag
var _ *string = &new(quire.CheckpointInfo).Status
var _ func(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error = quire.Concurrently
var _ *quire.Driver
var _ func(dsn string) (driver.Conn, error) = zero[quire.Driver]().Open
var _ func(dsn string) (driver.Connector, error) = zero[quire.Driver]().OpenConnector
var _ func(dsn string) (driver.Conn, error) = zero[*quire.Driver]().Open
var _ func(dsn string) (driver.Connector, error) = zero[*quire.Driver]().OpenConnector
var _ error = quire.ErrCheckpointMoved
var _ error = quire.ErrConditionFailed
var _ error = quire.ErrDuplicateEvent
var _ error = quire.ErrFenced
var _ error = quire.ErrLeaseHeld
var _ error = quire.ErrNotFound
var _ error = quire.ErrOutcomeUnknown
var _ error = quire.ErrRewound
var _ error = quire.ErrSessionLost
var _ error = quire.ErrTransactionLost
var _ error = quire.ErrWrongVersion
var _ *quire.Error
var _ *int = &new(quire.Error).Code
var _ *string = &new(quire.Error).Message
var _ func() string = zero[*quire.Error]().Error
var _ *quire.Event
var _ *quire.Position = &new(quire.Event).Position
var _ *string = &new(quire.Event).ID
var _ *string = &new(quire.Event).Type
var _ **quire.EventSource = &new(quire.Event).Source
var _ *[]string = &new(quire.Event).Tags
var _ *time.Time = &new(quire.Event).Time
var _ *string = &new(quire.Event).MediaType
var _ *json.RawMessage = &new(quire.Event).Meta
var _ *json.RawMessage = &new(quire.Event).Data
var _ *[]byte = &new(quire.Event).Bytes
var _ *quire.EventError
var _ *int = &new(quire.EventError).Status
var _ *string = &new(quire.EventError).Code
var _ *string = &new(quire.EventError).ExtendedCode
var _ *string = &new(quire.EventError).Message
var _ *uint64 = &new(quire.EventError).Version
var _ *uint64 = &new(quire.EventError).Head
var _ *quire.Position = &new(quire.EventError).ResumeAfter
var _ func() string = zero[*quire.EventError]().Error
var _ func() error = zero[*quire.EventError]().Unwrap
var _ *quire.EventSource
var _ *quire.Source = &new(quire.EventSource).Source
var _ *uint64 = &new(quire.EventSource).Version
var _ *quire.Events
var _ func(name string) *quire.Checkpoint = zero[*quire.Events]().Checkpoint
var _ func(ctx context.Context) ([]quire.CheckpointInfo, error) = zero[*quire.Events]().Checkpoints
var _ func() error = zero[*quire.Events]().Close
var _ func(ctx context.Context, name string) (*quire.Log, error) = zero[*quire.Events]().CreateLog
var _ func(ctx context.Context, name string) error = zero[*quire.Events]().DropLog
var _ func(kind string, name string) *quire.Feed = zero[*quire.Events]().Feed
var _ func(name string) *quire.Log = zero[*quire.Events]().Log
var _ func(ctx context.Context, name string, ttl time.Duration) (*quire.Lease, error) = zero[*quire.Events]().TakeLease
var _ *quire.Feed
var _ func(name string) *quire.Checkpoint = zero[*quire.Feed]().Checkpoint
var _ func(ctx context.Context, selection quire.Selection, handle func(quire.Event) error) error = zero[*quire.Feed]().Follow
var _ func(parent context.Context, selection quire.Selection, handle func(quire.Event) error, progress func(at quire.Position, caughtUp bool) error) error = zero[*quire.Feed]().FollowWithProgress
var _ func(ctx context.Context, selection quire.Selection, limit int) (quire.Page, error) = zero[*quire.Feed]().Read
var _ func(ctx context.Context, before quire.Position, limit int, query ...quire.Filter) (quire.BackwardPage, error) = zero[*quire.Feed]().ReadBackward
var _ *quire.Fence
var _ = (*string)(new(quire.Fence))
var _ *quire.Filter
var _ *[]string = &new(quire.Filter).Types
var _ *[]string = &new(quire.Filter).Tags
var _ **quire.Source = &new(quire.Filter).Source
var _ func(err error) bool = quire.IsBusy
var _ func(err error) bool = quire.IsConflict
var _ func(err error) bool = quire.IsConstraint
var _ func(err error) bool = quire.IsUnauthorized
var _ func(err error) bool = quire.IsUniqueViolation
var _ *quire.Lease
var _ *quire.Fence = &new(quire.Lease).Fence
var _ *uint64 = &new(quire.Lease).Number
var _ func(ctx context.Context, work func(context.Context) error) error = zero[*quire.Lease]().Hold
var _ func(ctx context.Context) error = zero[*quire.Lease]().Release
var _ func(ctx context.Context) error = zero[*quire.Lease]().Renew
var _ *quire.Log
var _ *quire.Feed = &new(quire.Log).Feed
var _ func(ctx context.Context, events ...quire.NewEvent) (quire.Appended, error) = zero[*quire.Log]().Append
var _ func(ctx context.Context, source quire.Source, version uint64, events ...quire.NewEvent) (quire.Appended, error) = zero[*quire.Log]().AppendTo
var _ func(ctx context.Context, options quire.AppendOptions, events ...quire.NewEvent) (quire.Appended, error) = zero[*quire.Log]().AppendWith
var _ func(name string) *quire.Checkpoint = zero[*quire.Log]().Checkpoint
var _ func(ctx context.Context, selection quire.Selection, handle func(quire.Event) error) error = zero[*quire.Log]().Follow
var _ func(parent context.Context, selection quire.Selection, handle func(quire.Event) error, progress func(at quire.Position, caughtUp bool) error) error = zero[*quire.Log]().FollowWithProgress
var _ func(ctx context.Context, selection quire.Selection, limit int) (quire.Page, error) = zero[*quire.Log]().Read
var _ func(ctx context.Context, before quire.Position, limit int, query ...quire.Filter) (quire.BackwardPage, error) = zero[*quire.Log]().ReadBackward
var _ *quire.Move
var _ *quire.Position = &new(quire.Move).From
var _ *quire.Position = &new(quire.Move).To
var _ *any = &new(quire.Move).State
var _ *quire.Fence = &new(quire.Move).Fence
var _ *[]quire.Statement = &new(quire.Move).SQL
var _ *string = &new(quire.Move).Key
var _ *quire.NewEvent
var _ *string = &new(quire.NewEvent).Type
var _ *string = &new(quire.NewEvent).ID
var _ *any = &new(quire.NewEvent).Data
var _ *[]byte = &new(quire.NewEvent).Bytes
var _ *string = &new(quire.NewEvent).MediaType
var _ *[]string = &new(quire.NewEvent).Tags
var _ *any = &new(quire.NewEvent).Meta
var _ quire.Position = quire.Now
var _ = map[bool]int{false: 0, quire.Now == "now": 1}
var _ func(dsn string) (*quire.Events, error) = quire.OpenEvents
var _ *quire.Page
var _ *[]quire.Event = &new(quire.Page).Events
var _ *quire.Position = &new(quire.Page).Next
var _ *uint64 = &new(quire.Page).Head
var _ func() bool = zero[quire.Page]().Complete
var _ func() bool = zero[*quire.Page]().Complete
var _ *quire.Position
var _ = (*string)(new(quire.Position))
var _ func() uint64 = zero[quire.Position]().Number
var _ func() uint64 = zero[*quire.Position]().Number
var _ func(text string, args ...any) quire.Statement = quire.SQL
var _ *quire.Saved
var _ *quire.Position = &new(quire.Saved).Position
var _ *json.RawMessage = &new(quire.Saved).State
var _ *[]byte = &new(quire.Saved).StateBytes
var _ *quire.Selection
var _ *quire.Position = &new(quire.Selection).After
var _ *[]quire.Filter = &new(quire.Selection).Query
var _ *quire.Source
var _ *string = &new(quire.Source).Type
var _ *string = &new(quire.Source).ID
var _ quire.Position = quire.Start
var _ = map[bool]int{false: 0, quire.Start == "0": 1}
var _ *quire.Statement
var _ *string = &new(quire.Statement).SQL
var _ *[]any = &new(quire.Statement).Args
var _ **uint64 = &new(quire.Statement).Changes
var _ func() ([]byte, error) = zero[quire.Statement]().MarshalJSON
var _ func(rows uint64) quire.Statement = zero[quire.Statement]().MustChange
var _ func() ([]byte, error) = zero[*quire.Statement]().MarshalJSON
var _ func(rows uint64) quire.Statement = zero[*quire.Statement]().MustChange
