// Package embedded runs a member or a cluster inside a Go program, typically a test. Members listen on free loopback
// ports, and leave the program's garbage collector, signals and default loggers alone.
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"troupe/cmd/node"
)

// Options describe a cluster. The zero value is one member with temporary data and no log.
type Options struct {
	// Members is the size of the cluster; 0 means 1.
	Members int
	// Dir holds a data directory for each member; only a single member can reopen its own. Empty means a temporary
	// directory, which Close removes. While another member has the directory open, Start waits until its context ends.
	Dir string
	// Log receives the members' logs as JSON lines. It must not block.
	Log io.Writer
	// Configure changes a member's configuration, whose name, data directory and URLs are filled in. For TLS, set the
	// files and change the schemes of the URLs.
	Configure func(*node.Config)
}

// Cluster is a set of members in this process.
type Cluster struct {
	// Members are named m1, m2 and so on.
	Members []*Member

	ports     []*port
	temporary string
}

// Start starts a new cluster and returns when all members serve. ctx limits only the start; the cluster runs until
// Close.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	if o.Members < 0 {
		return nil, fmt.Errorf("embedded: Options.Members is %d, and must not be negative", o.Members)
	}
	c := &Cluster{}
	err := c.configure(o)
	if err == nil {
		err = c.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("embedded: %w", err), c.Close())
	}
	return c, nil
}

func (c *Cluster) configure(o Options) error {
	if o.Dir == "" {
		var err error
		if c.temporary, err = os.MkdirTemp("", "troupe-"); err != nil {
			return err
		}
		o.Dir = c.temporary
	}
	log := zerolog.Nop()
	if o.Log != nil {
		log = zerolog.New(zerolog.SyncWriter(o.Log)).Level(zerolog.InfoLevel).With().Timestamp().Logger()
	}
	var peers []string
	for i := range cmp.Or(o.Members, 1) {
		cfg, err := c.memberConfig(fmt.Sprintf("m%d", i+1), o)
		if err != nil {
			return err
		}
		for _, u := range node.URLStrings(cfg.AdvertisePeerURLs) {
			peers = append(peers, cfg.Name+"="+u)
		}
		c.Members = append(c.Members, &Member{cfg: cfg, log: log.With().Str("member", cfg.Name).Logger()})
	}
	for _, m := range c.Members {
		m.cfg.InitialCluster = cmp.Or(m.cfg.InitialCluster, strings.Join(peers, ","))
		if err := m.cfg.Validate(); err != nil {
			return fmt.Errorf("%s: %w", m.Name(), err)
		}
		// The members of an earlier cluster would look for each other on ports that they no longer have.
		if _, err := os.Stat(filepath.Join(m.cfg.DataDir, "member")); err == nil && len(c.Members) > 1 {
			return fmt.Errorf("%s holds a member of an earlier cluster; use a new directory", m.cfg.DataDir)
		}
	}
	return nil
}

func (c *Cluster) memberConfig(name string, o Options) (node.Config, error) {
	cfg := node.Default()
	for range 2 {
		p, err := reservePort()
		if err != nil {
			return cfg, fmt.Errorf("find a free port: %w", err)
		}
		c.ports = append(c.ports, p)
	}
	client, peer := c.ports[len(c.ports)-2], c.ports[len(c.ports)-1]
	cfg.Name, cfg.DataDir, cfg.InitialCluster = name, filepath.Join(o.Dir, name+".etcd"), ""
	cfg.ListenClientURLs, cfg.AdvertiseClientURLs = client.urls(), client.urls()
	cfg.ListenPeerURLs, cfg.AdvertisePeerURLs = peer.urls(), peer.urls()
	if o.Configure != nil {
		o.Configure(&cfg)
	}
	return cfg, nil
}

// start starts all members at once, because none is ready without a quorum. It returns the first failure. If ctx ends,
// it returns what each member waits for, because one may hold up the others.
func (c *Cluster) start(ctx context.Context) error {
	errs := make([]error, len(c.Members))
	starts, untilFailure := errgroup.WithContext(ctx)
	for i, m := range c.Members {
		starts.Go(func() error {
			errs[i] = m.Start(untilFailure)
			return errs[i]
		})
	}
	if err := starts.Wait(); ctx.Err() == nil {
		return err
	}
	return errors.Join(errs...)
}

// Endpoints returns the client URLs of all members, running or not.
func (c *Cluster) Endpoints() []string {
	var all []string
	for _, m := range c.Members {
		all = append(all, m.Endpoints()...)
	}
	return all
}

// Close stops all members and removes temporary data. It returns what made any of them fail.
func (c *Cluster) Close() error {
	errs := make([]error, len(c.Members))
	var stops sync.WaitGroup
	for i, m := range c.Members {
		stops.Go(func() { errs[i] = m.close() })
	}
	stops.Wait()
	for _, p := range c.ports {
		errs = append(errs, p.release())
	}
	if c.temporary != "" {
		errs = append(errs, os.RemoveAll(c.temporary))
	}
	return errors.Join(errs...)
}
