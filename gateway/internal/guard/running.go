package guard

import (
	"bytes"
	"context"
	"sync/atomic"

	"troupe/authactor"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

// admitted is the user of a call that goes on after its check. A client has no way to renew the token of an open call,
// so that may expire. The call ends if the user loses its permission, or the password for which it got the token.
type admitted struct {
	user    string
	byToken bool
	// password is the hash at the time of the check.
	password []byte
}

func admit(ctx context.Context, p *authactor.Policy, who proto.Identity) *admitted {
	_, byToken := tokenOf(ctx)
	return &admitted{who.User, byToken, p.User(who.User).GetPassword()}
}

// passwordChanged is false for nil, which stands for a call that began while authentication was off.
func (a *admitted) passwordChanged(p *authactor.Policy) bool {
	return a != nil && a.byToken && !bytes.Equal(a.password, p.User(a.user).GetPassword())
}

// runningIdentity names the user of an open call. It may be anonymous.
func (g *Guard) runningIdentity(ctx context.Context, p *authactor.Policy, a *admitted) proto.Identity {
	if a != nil {
		return proto.Identity{User: a.user, AuthRevision: p.Revision()}
	}
	if _, sent := tokenOf(ctx); sent {
		return proto.Identity{}
	}
	return g.certificateIdentity(ctx, p)
}

// keptUser is the context key of an *atomic.Pointer[admitted].
type keptUser struct{}

// KeepUser returns the context for a call that waits between its steps. Once one step has accepted the call's token,
// the later ones act as that user, with its present permissions. Otherwise a standby that has waited for an hour in
// Campaign would fail when its turn comes. Call it before ctx is shared.
func KeepUser(ctx context.Context) context.Context {
	user := new(atomic.Pointer[admitted])
	if c, ok := ctx.(*telemetry.Call); ok { // a context around it would hide it from CallOf
		c.Context = context.WithValue(c.Context, keptUser{}, user)
		return c
	}
	return context.WithValue(ctx, keptUser{}, user)
}

// tokenIdentity names the owner of a token, or the user that KeepUser has kept.
func (g *Guard) tokenIdentity(ctx context.Context, p *authactor.Policy, token string) (proto.Identity, error) {
	kept, keeps := ctx.Value(keptUser{}).(*atomic.Pointer[admitted])
	if keeps {
		if user := kept.Load(); user != nil && !user.passwordChanged(p) {
			return g.runningIdentity(ctx, p, user), nil
		}
	}
	who, err := g.cfg.Auth.Identify(ctx, token)
	if keeps && err == nil && who.AuthRevision >= p.Revision() && p.User(who.User) != nil {
		kept.Store(admit(ctx, p, who))
	}
	return who, err
}

// Download is Housekeeping for a snapshot. The caller must ask permitted before it sends each piece.
func (g *Guard) Download(ctx context.Context) (_ upstream.Housekeeping, permitted func() error, _ error) {
	const operation = "Snapshot"
	var caller *admitted
	store, err := g.housekeeping(ctx, operation, func(p *authactor.Policy, who proto.Identity) error {
		caller = admit(ctx, p, who)
		return p.CheckRoot(who)
	})
	return store, func() error {
		p := g.policy()
		if p == nil {
			return nil
		}
		who := g.runningIdentity(ctx, p, caller)
		err := p.CheckRoot(who)
		if err == nil && caller.passwordChanged(p) {
			err = authactor.ErrInvalidToken
		}
		g.auditDenial(ctx, who, operation, err)
		return err
	}, err
}
