package guard

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"sync"
	"time"

	"troupe/authactor"
	"troupe/authactor/audit"
	"troupe/proto"
)

const (
	// basicLoginLifetime is how long a correct HTTP Basic password is cached. basicLoginsMax limits the cached users.
	basicLoginLifetime = 5 * time.Minute
	basicLoginsMax     = 64
)

// Pages checks access to the debug pages. A browser sends its HTTP Basic credentials each time that a page polls. So
// Pages caches an HMAC of each correct password, instead of verifying the password again. The user's roles are checked
// for every request.
type Pages struct {
	*Guard
	key []byte

	mu     sync.Mutex
	byUser map[string]basicLogin
}

type basicLogin struct {
	digest []byte
	// policy is the policy that was in force before the password was checked.
	policy *authactor.Policy
	at     time.Time
}

// NewPages returns the guard of the debug pages.
func NewPages(g *Guard) *Pages {
	return &Pages{Guard: g, key: []byte(rand.Text()), byUser: make(map[string]basicLogin)}
}

// RequireRootLogin checks a password and refuses users without the root role.
func (l *Pages) RequireRootLogin(ctx context.Context, route, name, password string) error {
	g := l.Guard
	p := g.policy()
	if p == nil {
		return nil
	}
	mac := hmac.New(sha256.New, l.key)
	mac.Write([]byte(password))
	login := basicLogin{digest: mac.Sum(nil), policy: p, at: time.Now()}
	if !l.known(name, login) {
		_, err := g.cfg.Auth.CheckPassword(ctx, name, password)
		g.auditLogin(ctx, route, name, err)
		if errors.Is(err, authactor.ErrNoPassword) {
			err = authactor.ErrAuthFailed
		}
		if err != nil {
			return err
		}
		l.remember(name, login)
		p = g.cfg.Auth.Policy()
	}
	who := proto.Identity{User: name, AuthRevision: p.Revision()}
	err := p.CheckRoot(who)
	g.auditDenial(ctx, who, route, err)
	return err
}

// RecordMaintenance writes a permitted maintenance request to the audit log. login is the user name with which the
// request has passed RequireRootLogin, or "" if the request has passed RequireRoot.
func (l *Pages) RecordMaintenance(ctx context.Context, operation, login string) {
	record := audit.Record{Kind: audit.Maintenance, Operation: operation}
	if login == "" {
		who, _ := l.check(ctx, local, rootOnly)
		record.User = who.User
	} else if l.policy() != nil { // while authentication is disabled, login has not been verified
		record.User = login
	}
	l.audit(ctx, record, nil)
}

func (l *Pages) known(name string, now basicLogin) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	earlier, ok := l.byUser[name]
	return ok && now.at.Sub(earlier.at) < basicLoginLifetime && hmac.Equal(earlier.digest, now.digest) &&
		now.policy.SameCredentials(earlier.policy, name)
}

func (l *Pages) remember(name string, login basicLogin) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.byUser) >= basicLoginsMax {
		clear(l.byUser)
	}
	l.byUser[name] = login
}
