//go:build kubernetes

package platforms

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"troupe/integration/internal/history"
	"troupe/integration/testpki"
)

const clientPause = 200 * time.Millisecond

func (s *site) dial(ctx context.Context, _ string) (net.Conn, error) {
	return (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", s.service)
}

// throughService calls f with a new client of the chart's Service.
func (s *site) throughService(password string, f func(context.Context, *clientv3.Client) error,
	options ...grpc.DialOption) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	c, err := s.newClient(ctx, password, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(ctx, c)
}

// newClient returns a client whose only endpoint is the Service. Any password is root's.
func (s *site) newClient(ctx context.Context, password string, options ...grpc.DialOption) (*clientv3.Client, error) {
	config := clientv3.Config{
		Endpoints: []string{"troupe-client." + s.namespace + ".svc:2379"}, Context: ctx, Logger: zap.NewNop(),
		DialOptions: append(options, grpc.WithContextDialer(s.dial)),
	}
	if s.ca != nil {
		config.TLS = s.ca.Issue(testpki.Spec{CN: "app"}).ClientConfig(s.ca)
	}
	if password != "" {
		config.Username, config.Password = "root", password
	}
	return clientv3.New(config)
}

// keep repeats f until the result is called, or the test ends.
func keep(t *testing.T, interval time.Duration, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for pause(ctx, interval) {
			f()
		}
	})
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// startWithoutPassword fails the test if the Service ever leads to a member that does not need a login.
func (s *site) startWithoutPassword() (denials *atomic.Int64) {
	denials = new(atomic.Int64)
	keep(s.t, clientPause, func() {
		conn, err := s.dial(s.t.Context(), "") // so that no backoff delays the first request
		if err != nil {
			return
		}
		_ = conn.Close()
		err = s.throughService("", func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Get(ctx, "key")
			return err
		})
		if err == nil {
			s.t.Error("a client has read without a password")
		} else if errors.Is(err, rpctypes.ErrPermissionDenied) {
			denials.Add(1)
		}
	})
	return denials
}

// writer writes the keys load/0, load/1 and so on, each until it is acknowledged.
type writer struct {
	site         *site
	password     string
	calls        *history.Recorder
	acknowledged atomic.Int64
	stop         func()
}

func (s *site) startWriter() *writer {
	password := s.shell("kubectl get secret troupe-root -o 'go-template={{base64decode .data.password}}'")
	w := &writer{site: s, password: password, calls: history.NewRecorder(history.Options{Prefix: "load/"})}
	w.stop = keep(s.t, clientPause, func() {
		_ = s.throughService(w.password, func(ctx context.Context, c *clientv3.Client) error {
			for range 20 {
				if _, err := c.Put(ctx, fmt.Sprintf("load/%09d", w.acknowledged.Load()), "set"); err != nil {
					return err
				}
				w.acknowledged.Add(1)
				pause(ctx, clientPause)
			}
			return nil
		}, w.calls.DialOptions("writer")...)
	})
	return w
}

// check waits for a further write, and then verifies all.
func (w *writer) check(t *testing.T) {
	t.Helper()
	before := w.acknowledged.Load()
	eventually(t, "the client writes", func() error {
		if w.acknowledged.Load() == before {
			return fmt.Errorf("it stays at %d keys", before)
		}
		return nil
	})
	w.verify(t)
}

// verify reads all keys, and has the history checked.
func (w *writer) verify(t *testing.T) {
	t.Helper()
	eventually(t, "the client reads", func() error {
		return w.site.throughService(w.password, func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Get(ctx, "load/", clientv3.WithPrefix())
			return err
		}, w.calls.DialOptions("reader")...)
	})
	result := w.calls.Check()
	must(t, result.Err())
	t.Log(result)
}

// mark writes one key.
func (w *writer) mark(t *testing.T, key string) (header *pb.ResponseHeader) {
	t.Helper()
	eventually(t, "the client writes "+key, func() error {
		return w.site.throughService(w.password, func(ctx context.Context, c *clientv3.Client) error {
			r, err := c.Put(ctx, key, "set")
			if err == nil {
				header = r.Header
			}
			return err
		})
	})
	return header
}
