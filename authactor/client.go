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

// tokenTTLDefault is etcd's, for both kinds of token.
const tokenTTLDefault = 5 * time.Minute

// Config configures the auth actor. State and CatchUp are required.
type Config struct {
	// State returns the published policy and the applied index that it belongs to. It must not block.
	State func() (*Policy, proto.Index)
	// CatchUp waits until the entry at index is applied, or is known not to have been committed before the call.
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

// Client identifies callers. It is safe for concurrent use.
type Client struct {
	cfg        Config
	workers    []*worker
	clock      actors.Clock
	processors int
	simple     *simpleTokens
	jwt        *jwtTokens // nil with simple tokens
	stopping   atomic.Bool
	// sweepDue and warningDue say what the first worker has been signalled for.
	sweepDue, warningDue atomic.Bool
	inputBytes           atomic.Int64 // of the callers that count against inputBytesMax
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

// Policy returns the published policy.
func (c *Client) Policy() *Policy {
	policy, _ := c.cfg.State()
	return policy
}

// Identify returns the owner of a token, or ErrInvalidToken, or ErrOldRevision for the JWT of an earlier password.
// While auth is off, every token is anonymous. It waits only for a simple token whose entry is not applied here yet,
// and can then fail with the error of Config.CatchUp.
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

// LoginsApplied registers the simple tokens of applied entries. The store calls it before it publishes their state.
func (c *Client) LoginsApplied(logins []proto.Login) {
	if c.jwt == nil {
		c.simple.add(logins)
	}
}

// PolicyChanged lets the actor free revoked tokens and earlier policies. It never blocks.
func (c *Client) PolicyChanged() { c.signal(&c.sweepDue) }

// LimitMemory bounds the table of simple tokens, which has no bound before the first call. If it holds more, the call
// drops the least recently used tokens before it returns, but keeps 10,000 under any limit. held is what the remaining
// ones take.
//
// It waits for no actor and no I/O, and may be called from an actor's turn.
func (c *Client) LimitMemory(bytes int64) (held int64) { return c.simple.limit(bytes) }

// Stop ends the actors. Waiting logins fail with actors.ErrStopped. A computation that outlasts ctx finishes on its own
// and loses nothing, so it is no error.
func (c *Client) Stop(ctx context.Context) error {
	c.stopping.Store(true)
	for _, w := range c.workers {
		if err := w.ref.Stop(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
