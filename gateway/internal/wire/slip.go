package wire

import "context"

type slipKey struct{}

// WithSlip marks a call whose transaction does not mean what its JSON said. Its handler must refuse it with that error.
func WithSlip(ctx context.Context, refusal error) context.Context {
	return context.WithValue(ctx, slipKey{}, refusal)
}

// SlipOf returns the error of WithSlip, or nil.
func SlipOf(ctx context.Context) error {
	refusal, _ := ctx.Value(slipKey{}).(error)
	return refusal
}
