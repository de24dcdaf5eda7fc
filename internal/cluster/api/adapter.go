package api

import (
	"context"

	"ftagent/internal/ft"
)

// userAgent tells our programs from others; see ServerOptions.Rewrite.
const userAgent = "ftagent"

// Call is one request of a client that is not a stream.
type Call struct {
	From, To     ft.HostID // Options.Self and Options.Host
	Method, Path string
	Body         any // nil: there is none
	Answer       any // a pointer into which the answer is decoded; nil: it is dropped
}

// Adapter makes a call through send. It may change the call, repeat it, and change its result.
type Adapter func(ctx context.Context, c Call, send func(context.Context, Call) error) error

// IsTooOld reports whether a request failed because the agent is older and does not know it.
func IsTooOld(err error) bool { return ft.CauseOf(err) == ft.CauseNoEndpoint }
