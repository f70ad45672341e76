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

// admitted is the user of a long-running call, such as a watch, as of the call's permission check. A client cannot
// renew the token of an open call, so the call continues when its token expires. The call ends if the user loses the
// permission, or if the call was admitted by a token and the user's password changes. A watch that loses its permission
// is first suspended for a while, in case the permission returns.
type admitted struct {
	user    string
	byToken bool
	// password is the user's password hash at the time of the check.
	password []byte
}

func admit(ctx context.Context, p *authactor.Policy, who proto.Identity) *admitted {
	_, byToken := tokenOf(ctx)
	return &admitted{who.User, byToken, p.User(who.User).GetPassword()}
}

// passwordChanged reports whether the call was admitted by a token and the user's password has changed since. a is nil
// for a call that began while authentication was disabled, and the result is then false.
func (a *admitted) passwordChanged(p *authactor.Policy) bool {
	return a != nil && a.byToken && !bytes.Equal(a.password, p.User(a.user).GetPassword())
}

// runningIdentity returns the identity of a long-running call under the policy p. The identity may be anonymous.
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

// KeepUser returns the context for a call that has several steps and waits between them, such as Campaign. Once one
// step has accepted the call's token, later steps run as the same user, with that user's current permissions, even if
// the token has expired. Otherwise a candidate that has waited in Campaign for an hour would fail when its turn comes.
// KeepUser may modify ctx, so call it before ctx is shared.
func KeepUser(ctx context.Context) context.Context {
	user := new(atomic.Pointer[admitted])
	if c, ok := ctx.(*telemetry.Call); ok { // CallOf would not find the Call inside a wrapping context
		c.Context = context.WithValue(c.Context, keptUser{}, user)
		return c
	}
	return context.WithValue(ctx, keptUser{}, user)
}

// tokenIdentity returns the user that a token belongs to. Under a context from KeepUser, it returns the user that an
// earlier step has identified, unless that user's password has changed.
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

// Download is Housekeeping for sending a snapshot to a client. The caller must call permitted before it sends each
// chunk, and stop on an error.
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
