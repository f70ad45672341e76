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

// deniedError is ErrPermissionDenied with its reason. The client gets only etcd's text: the reason may name the keys
// of somebody else's lease.
type deniedError struct{ needs authactor.Needs }

func (deniedError) Error() string { return authactor.ErrPermissionDenied.Error() }

func (deniedError) Unwrap() error { return authactor.ErrPermissionDenied }

// decide applies the rule, and explains a denial.
func (permitted rule) decide(p *authactor.Policy, who proto.Identity) error {
	err := permitted(p, who)
	if errors.Is(err, authactor.ErrPermissionDenied) {
		return &deniedError{p.NeedsOf(func(noting *authactor.Policy) { _ = permitted(noting, who) })}
	}
	return err
}

// noteDenial keeps a denial that only an administrator can end. It leaves out these, which would replace such a one:
//
//   - An expired token, because the client logs in again.
//   - A page, because its response has the reason, and a browser sends credentials only when it is asked.
//   - A probe, such as those of troupectl.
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

// Denials returns each client's last denial, and the present policy. There are none while authentication is off,
// because anybody may then read the pages.
func (l *Pages) Denials() ([]usage.Denial, *authactor.Policy) {
	p := l.policy()
	if p == nil {
		return nil, nil
	}
	return l.denials.Recent(time.Now()), p
}
