package peerapi

import "context"

type tokenKey struct{}

// WithToken returns a context with which Client.Promote sends the auth token of the client that asked for it.
func WithToken(ctx context.Context, token string) context.Context {
	return context.WithValue(ctx, tokenKey{}, token)
}

// Token returns the auth token in the context of Member.Promote, or "".
func Token(ctx context.Context) string {
	token, _ := ctx.Value(tokenKey{}).(string)
	return token
}
