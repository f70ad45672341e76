package capacity

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/rpc"
)

const (
	// fleetRounds of an event for every client follow each growth, fleetPause apart. They leave garbage in the member, as
	// the clients' ordinary life would.
	fleetRounds = 3
	fleetPause  = 300 * time.Millisecond
	// serviceTTL outlasts the start of the largest fleet.
	serviceTTL = 300
	// serviceBufferBytes replaces gRPC's 32 KiB in the clients, to keep this process small.
	serviceBufferBytes = 2 << 10
)

// service is a client with a connection, a lease, a keepalive stream, a key and a watch.
type service struct {
	*watcher
	lease    int64
	renewals pb.Lease_LeaseKeepAliveClient
}

func prepareClients(t *trial) (step, error) {
	w, err := newWriter(t)
	var services group[*service]
	return func(size int) {
		services.grow(t.ctx, t, size, func(ctx context.Context, cancel func(), i int) (*service, error) {
			return startService(ctx, cancel, t, i)
		})
		for range fleetRounds {
			services.each(t, "renew a lease", rpc.CallLimit, (*service).renew)
			services.receive(t, "a watch", rpc.CallLimit, w.change(1, make([]byte, rpc.ValueBytes)))
			sleep(t.ctx, fleetPause)
		}
	}, err
}

func startService(ctx context.Context, cancel func(), t *trial, i int) (*service, error) {
	conn, err := link{}.connect(ctx, t.server.Endpoint(),
		grpc.WithReadBufferSize(serviceBufferBytes), grpc.WithWriteBufferSize(serviceBufferBytes))
	if err != nil {
		return nil, err
	}
	leases := pb.NewLeaseClient(conn)
	lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: serviceTTL})
	if err != nil {
		return nil, err
	}
	put := &pb.PutRequest{Key: fmt.Appendf(nil, "/services/%08d", i), Value: make([]byte, rpc.ValueBytes), Lease: lease.ID}
	if _, err := pb.NewKVClient(conn).Put(ctx, put); err != nil {
		return nil, err
	}
	s := &service{lease: lease.ID}
	s.renewals, err = leases.LeaseKeepAlive(ctx)
	if err != nil {
		return nil, err
	}
	s.watcher, err = startWatcher(ctx, cancel, t, conn)
	return s, err
}

func (s *service) renew() error { return renew(s.renewals, s.lease) }

func renew(renewals pb.Lease_LeaseKeepAliveClient, lease int64) error {
	_ = renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease}) // Recv reports the reason of a failure
	response, err := renewals.Recv()
	if err == nil && response.TTL <= 0 {
		return errors.New("the lease has expired")
	}
	return err
}

// jsonWatcher is a watch of watchedKey over HTTP/1.1, on a connection of its own.
type jsonWatcher struct {
	lines  *bufio.Scanner
	cancel func()
}

// jsonResult is what a watcher needs of a response.
type jsonResult struct {
	Created, Canceled bool
	Events            []struct {
		KV struct {
			Revision int64 `json:"mod_revision,string"`
		}
	}
}

func prepareJSONWatches(t *trial) (step, error) {
	w, err := newWriter(t)
	var watchers group[*jsonWatcher]
	return func(size int) {
		watchers.grow(t.ctx, t, size, func(ctx context.Context, cancel func(), _ int) (*jsonWatcher, error) {
			return startJSONWatcher(ctx, cancel, t.server.URL)
		})
		for range fleetRounds {
			watchers.receive(t, "a watch", rpc.CallLimit, w.change(1, make([]byte, rpc.ValueBytes)))
			sleep(t.ctx, fleetPause)
		}
	}, err
}

func startJSONWatcher(ctx context.Context, cancel func(), url string) (*jsonWatcher, error) {
	body := fmt.Sprintf(`{"create_request":{"key":%q}}`, base64.StdEncoding.EncodeToString([]byte(watchedKey)))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v3/watch", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableCompression: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() {
		response.Body.Close()
		transport.CloseIdleConnections()
	})
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %s", response.Status)
	}
	w := &jsonWatcher{lines: bufio.NewScanner(response.Body), cancel: cancel}
	result, err := w.next()
	if err == nil && !result.Created {
		err = errors.New("the watch was not created")
	}
	return w, err
}

func (w *jsonWatcher) close() { w.cancel() }

func (w *jsonWatcher) next() (jsonResult, error) {
	if !w.lines.Scan() {
		return jsonResult{}, errors.Join(errors.New("the response has ended"), w.lines.Err())
	}
	var line struct{ Result *jsonResult }
	if err := json.Unmarshal(w.lines.Bytes(), &line); err != nil {
		return jsonResult{}, err
	}
	if line.Result == nil || line.Result.Canceled {
		return jsonResult{}, fmt.Errorf("the watch has ended: %s", bytes.TrimSpace(w.lines.Bytes()))
	}
	return *line.Result, nil
}

// receive looks only for the last revision, because this load makes one change at a time.
func (w *jsonWatcher) receive(_, last int64) error {
	for {
		result, err := w.next()
		if err != nil {
			return err
		}
		if n := len(result.Events); n > 0 && result.Events[n-1].KV.Revision >= last {
			return nil
		}
	}
}
