package wire

import "context"

type guardErrorKey struct{}

// WithGuardError marks a call whose transaction does not mean what its JSON said. Its handler must refuse it with that
// error.
func WithGuardError(ctx context.Context, refusal error) context.Context {
	return context.WithValue(ctx, guardErrorKey{}, refusal)
}

// GuardErrorOf returns the error of WithGuardError, or nil.
func GuardErrorOf(ctx context.Context) error {
	refusal, _ := ctx.Value(guardErrorKey{}).(error)
	return refusal
}
