package wire

import "context"

type guardErrorKey struct{}

// WithGuardError marks a JSON call whose transaction has a mistake in its comparisons, such as a misspelled field, so
// that the decoded request differs from what the client meant. The call's handler must fail with the error refusal.
func WithGuardError(ctx context.Context, refusal error) context.Context {
	return context.WithValue(ctx, guardErrorKey{}, refusal)
}

// GuardErrorOf returns the error that was passed to WithGuardError, or nil.
func GuardErrorOf(ctx context.Context) error {
	refusal, _ := ctx.Value(guardErrorKey{}).(error)
	return refusal
}
