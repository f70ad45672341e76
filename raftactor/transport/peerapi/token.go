package peerapi

import "context"

type tokenKey struct{}

// WithToken returns a context that carries the auth token of the client that requested a promotion. Client.Promote
// sends that token to the leader.
func WithToken(ctx context.Context, token string) context.Context {
	return context.WithValue(ctx, tokenKey{}, token)
}

// Token returns the auth token in the context of Member.Promote, or "".
func Token(ctx context.Context) string {
	token, _ := ctx.Value(tokenKey{}).(string)
	return token
}
