package guard

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/metadata"

	"troupe/authactor"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/usage"
	"troupe/proto"
)

// deniedError is ErrPermissionDenied together with the permissions that the caller lacked. The client gets only etcd's
// error text, because the missing permissions may reveal the keys of another user's lease.
type deniedError struct{ needs authactor.Needs }

func (deniedError) Error() string { return authactor.ErrPermissionDenied.Error() }

func (deniedError) Unwrap() error { return authactor.ErrPermissionDenied }

// decide applies the rule. If permission is denied, the error is a *deniedError that lists the missing permissions.
func (permitted rule) decide(p *authactor.Policy, who proto.Identity) error {
	err := permitted(p, who)
	if errors.Is(err, authactor.ErrPermissionDenied) {
		return &deniedError{p.NeedsOf(func(noting *authactor.Policy) { _ = permitted(noting, who) })}
	}
	return err
}

// noteDenial records a client's denial for /debug/clients, if only an administrator can fix its cause. Only the last
// denial of each client is kept. So the following denials are ignored, because they would overwrite a useful record:
//   - An expired or otherwise invalid token. The client simply logs in again.
//   - A request for a debug page. The HTTP response already has the reason, and a browser sends its credentials only
//     after a first request was denied.
//   - A call marked with proto.ProbeMetadata, with which clients such as troupectl test their permissions.
func (g *Guard) noteDenial(ctx context.Context, who proto.Identity, operation string, err error) {
	isPage := strings.Contains(operation, "/")
	if isPage || len(metadata.ValueFromIncomingContext(ctx, proto.ProbeMetadata)) > 0 {
		return
	}
	d := usage.Denial{User: who.User, Operation: operation}
	switch denied, explained := errors.AsType[*deniedError](err); {
	case explained:
		d.Needs = denied.needs
	case errors.Is(err, authactor.ErrUserNotFound), errors.Is(err, authactor.ErrPermissionDenied):
		d.Needs.Root = true
	case !errors.Is(err, authactor.ErrUserEmpty):
		return
	}
	d.At = time.Now()
	d.Client = g.cfg.Intake.ClientName(ctx, who.User)
	d.Remote = telemetry.RemoteOf(ctx)
	g.denials.Note(d)
}

// Denials returns each client's last denial, and the current policy. It returns nil for both while authentication is
// disabled, because anybody may then read the debug pages.
func (l *Pages) Denials() ([]usage.Denial, *authactor.Policy) {
	p := l.policy()
	if p == nil {
		return nil, nil
	}
	return l.denials.Recent(time.Now()), p
}
