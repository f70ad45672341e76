package authactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/rs/zerolog"
	"golang.org/x/crypto/bcrypt"

	"troupe/actors"
	"troupe/proto"
)

// The errors of tokens and logins.
var (
	ErrInvalidToken    = errors.New("authactor: invalid auth token")
	ErrTooManyLogins   = errors.New("authactor: too many logins are waiting")
	ErrVerifyOnly      = errors.New("authactor: no private key to sign tokens with")
	ErrPasswordTooLong = errors.New("authactor: the password is longer than 72 bytes")
)

// tokenTTLDefault is etcd's default TTL, both for simple tokens and for JWTs.
const tokenTTLDefault = 5 * time.Minute

// Config configures the auth actor. State and CatchUp are required.
type Config struct {
	// State returns the published policy and the applied index that it belongs to. It must not block.
	State func() (*Policy, proto.Index)
	// CatchUp waits until this member has applied the raft entry at index. It also returns once it is certain that the
	// entry had not been committed when CatchUp was called.
	CatchUp func(ctx context.Context, index proto.Index) error
	// Tokens selects the kind of token.
	Tokens TokenOptions
	// SimpleTokenTTL is how long an unused simple token stays valid; 0 means 5 minutes.
	SimpleTokenTTL time.Duration
	// BcryptCost applies to new passwords; 0 means 10.
	BcryptCost int
	// Workers bounds the concurrent bcrypt computations; 0 means GOMAXPROCS.
	Workers int
	// Metrics may be nil.
	Metrics prometheus.Registerer
	// Logger may be nil.
	Logger *zerolog.Logger
}

// Client checks passwords, issues tokens, and resolves tokens to users. It is safe for concurrent use.
type Client struct {
	cfg        Config
	workers    []*worker
	clock      actors.Clock
	processors int
	simple     *simpleTokens
	jwt        *jwtTokens // nil with simple tokens
	stopping   atomic.Bool
	// sweepDue asks the first worker to sweep the table of simple tokens. warningDue asks it to log a warning about
	// dropped tokens. See signal.
	sweepDue, warningDue atomic.Bool
	inputBytes           atomic.Int64 // total size of the pending inputs that count against inputBytesMax
	computed, rejected   prometheus.Counter
}

// Spawn starts the pool of auth actors.
func Spawn(sys *actors.System, cfg Config) (*Client, error) {
	cfg.BcryptCost = cmp.Or(cfg.BcryptCost, bcrypt.DefaultCost)
	cfg.SimpleTokenTTL = cmp.Or(cfg.SimpleTokenTTL, tokenTTLDefault)
	cfg.Logger = cmp.Or(cfg.Logger, new(zerolog.Nop()))
	cfg.Workers = max(1, cmp.Or(cfg.Workers, sys.Processors()))
	switch {
	case cfg.State == nil || cfg.CatchUp == nil:
		return nil, errors.New("authactor: Config.State and Config.CatchUp are required")
	case cfg.BcryptCost < bcrypt.MinCost || cfg.BcryptCost > bcrypt.MaxCost:
		return nil, fmt.Errorf("authactor: %w", bcrypt.InvalidCostError(cfg.BcryptCost))
	}
	c := &Client{cfg: cfg, clock: sys.Clock(), processors: sys.Processors()}
	c.simple = newSimpleTokens(&cfg, sys.Clock(), func() { c.signal(&c.warningDue) })
	if cfg.Tokens.jwt != nil {
		c.jwt = newJWTTokens(cfg.Tokens.jwt, sys.Clock())
	}
	if err := c.spawnWorkers(sys); err != nil {
		return nil, err
	}
	c.registerMetrics()
	return c, nil
}

func (c *Client) registerMetrics() {
	metrics := promauto.With(c.cfg.Metrics)
	c.computed = metrics.NewCounter(prometheus.CounterOpts{
		Name: "troupe_auth_bcrypt_total", Help: "Passwords checked or hashed.",
	})
	c.rejected = metrics.NewCounter(prometheus.CounterOpts{
		Name: "troupe_auth_bcrypt_rejected_total", Help: "Logins rejected because too many long ones waited.",
	})
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "troupe_auth_bcrypt_pending", Help: "Logins and password changes that run or wait for bcrypt.",
	}, func() float64 { return float64(c.pending()) })
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "troupe_auth_simple_tokens", Help: "Simple tokens that this member holds.",
	}, func() float64 { return float64(c.simple.count()) })
}

// Policy returns the current auth policy, as the store has last published it.
func (c *Client) Policy() *Policy {
	policy, _ := c.cfg.State()
	return policy
}

// Identify returns the user to whom a token belongs. It returns ErrInvalidToken for an invalid token, and
// ErrOldRevision for a JWT whose user has got another password, or was deleted, since troupe issued the JWT. While
// authentication is off, it returns the anonymous identity for every token.
//
// Identify blocks only for a simple token whose login entry this member has not applied yet. It then calls
// Config.CatchUp, and returns any error from that call.
func (c *Client) Identify(ctx context.Context, token string) (proto.Identity, error) {
	policy, applied := c.cfg.State()
	switch {
	case !policy.Enabled():
		return proto.Identity{}, nil
	case c.jwt != nil:
		return c.jwt.identify(policy, token)
	}
	who, err := c.simple.identify(token)
	if err == nil {
		return who, nil
	}
	index, ok := simpleTokenIndex(token)
	if !ok || index <= applied {
		return proto.Identity{}, err
	}
	if err := c.cfg.CatchUp(ctx, index); err != nil {
		return proto.Identity{}, err
	}
	return c.simple.identify(token)
}

// LoginsApplied registers the simple tokens of applied Authenticate entries. The store calls it before it publishes the
// state that includes those entries.
func (c *Client) LoginsApplied(logins []proto.Login) {
	if c.jwt == nil {
		c.simple.add(logins)
	}
}

// PolicyChanged starts a background sweep of the simple tokens, which frees the revoked tokens and the earlier policies
// that tokens refer to. It never blocks.
func (c *Client) PolicyChanged() { c.signal(&c.sweepDue) }

// LimitMemory sets the memory limit for the table of simple tokens, which is unlimited before the first call. If the
// table exceeds the limit, LimitMemory drops the least recently used tokens before it returns, but it keeps 10,000
// tokens under any limit. held is the size of the remaining tokens.
//
// LimitMemory waits for no actor and no I/O, so an actor may call it while handling a message.
func (c *Client) LimitMemory(bytes int64) (held int64) { return c.simple.limit(bytes) }

// Stop ends the bcrypt workers. Logins that are still waiting fail with actors.ErrStopped. If a bcrypt computation is
// still running when ctx ends, Stop returns no error, because the computation finishes by itself and no data is lost.
func (c *Client) Stop(ctx context.Context) error {
	c.stopping.Store(true)
	for _, w := range c.workers {
		if err := w.ref.Stop(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
