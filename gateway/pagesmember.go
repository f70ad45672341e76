package gateway

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/actors"
	"troupe/gateway/conn"
	"troupe/gateway/internal/pages"
	"troupe/gateway/internal/pages/health"
	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/gateway/internal/usage"
	"troupe/leaseactor"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// pagesMember implements pages.Member. It bypasses the guard's permission checks. That is safe because health probes
// reveal no keys, and the debug pages themselves require the root role.
type pagesMember struct{ s *Server }

func (m pagesMember) State() health.State {
	s := m.s
	state, quota := s.cfg.Store.State(), s.cfg.QuotaBytes
	return health.State{Raft: s.cfg.Raft.Status(), Membership: state.Membership, Alarms: state.Alarms,
		Applied: state.Applied, Revision: state.Revision, DBSize: state.Sizes.Total, Quota: quota,
		Ready: s.state.Ready(), Stopping: s.state.Stopping(), Behind: s.state.Behind(), Alone: s.state.Alone(),
		Detached:         s.state.Detached(),
		Damaged:          s.state.Damaged(),
		Blocker:          s.state.StartBlocker(),
		AwaitedPeer:      s.state.AwaitedPeer(),
		DatabaseDiskFull: s.store.FileStatus().Full(),
		QuotaReached:     quota >= 0 && state.Sizes.Projected+int64(storeactor.PutCost(&pb.PutRequest{})) >= quota,
		ReadOnlyLearner:  s.cfg.ReadOnlyLearner}
}

func (m pagesMember) ReadIndex(ctx context.Context) (proto.Index, error) {
	return m.s.cfg.Raft.ReadIndex(ctx)
}

// Read is the read that a health probe makes. It reads the first key, and counts as a client's read in the metrics.
func (m pagesMember) Read(ctx context.Context, linearizable bool) (err error) {
	s := m.s
	defer func(began time.Time) {
		took := time.Since(began)
		s.recorder.ObserveRead("Range", took, err)
		s.cfg.Store.NoteRead(took)
	}(time.Now())
	if linearizable {
		if err := s.linearize(ctx); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				err = raftactor.ErrTimeout // report the probe's shorter deadline like a request timeout
			}
			return errors.New(status.Convert(rpcerr.Status(err)).Message())
		}
	} else if s.store.ReadsWait() {
		// Reads are blocked while a snapshot is installed. Report success, because a failed liveness probe would restart the
		// member, and the install would only begin again.
		return nil
	}
	began := time.Now()
	result, err := s.cfg.Store.Range(ctx,
		&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 1, KeysOnly: true, Serializable: true})
	s.recorder.ObserveRange(time.Since(began), err)
	if err == nil {
		upstream.Release(result)
	}
	return err
}

func (m pagesMember) Actors(perKind int) *actors.Picture {
	if m.s.cfg.Actors == nil {
		return &actors.Picture{At: time.Now()}
	}
	return m.s.cfg.Actors.Picture(perKind)
}

func (m pagesMember) Load() pages.Load {
	s := m.s
	g := pages.Load{Connections: s.conns.Len(), Requests: s.admission.Work.Count(),
		AnswerBytes: s.admission.Stats().ResponseBytes, AnswerBytesBound: s.admission.Capacity(),
		Budget: s.admission.Shares()}
	for _, one := range s.admission.Usage() {
		g.Limits = append(g.Limits, pages.Limit{Name: one.Name, Open: one.Open, Bound: one.Max})
	}
	queues := map[string]int64{"snapshot_slot": s.admission.DownloadsWaiting.Load(),
		"readiness": s.state.AwaitingReady.Load(), "quorum": s.state.AwaitingQuorum.Load()}
	if s.cfg.Queues != nil {
		maps.Copy(queues, s.cfg.Queues())
	}
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		g.Limits = append(g.Limits,
			pages.Limit{Name: "awaiting_" + name, Open: queues[name], Bound: s.admission.Limits.Requests.Bound()})
	}
	for _, port := range s.ports() {
		g.HalfOpen += port.Pending()
	}
	return g
}

func (m pagesMember) Clients(limit int) []pages.Client {
	clients := []pages.Client{}
	for _, c := range m.s.Clients(limit) {
		v := pages.Client{ID: c.ID, Remote: c.Remote, AgeSeconds: time.Since(c.Since).Seconds(), Protocol: c.Protocol,
			Calls: c.Calls, Streams: c.Streams, AnswerBytes: c.BytesInFlight, Leases: []string{}}
		for _, id := range c.Leases {
			v.Leases = append(v.Leases, strconv.FormatInt(int64(id), 16))
		}
		clients = append(clients, v)
	}
	return clients
}

func (m pagesMember) Usage() usage.Report {
	return m.s.recorder.Usage.Report(telemetry.Now(), func(yield func(string, *usage.Connection) bool) {
		for _, c := range m.s.conns.list() {
			if !yield(c.RemoteAddr().String(), &c.usage) {
				return
			}
		}
	})
}

func (m pagesMember) Leases() leaseactor.Inspection {
	i := m.s.cfg.Leases.Inspect()
	i.Leases = m.s.cfg.Store.LeaseCount() // use the store's count, because the lease actor holds leases only on the leader
	return i
}

var errKeysBeforeReady = status.Error(codes.Unavailable, "troupe: this member shows no keys until it is ready")

func (m pagesMember) Keyspace(ctx context.Context, q storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
	// Until the member has caught up, its users and roles may be outdated, and still grant access that has been revoked.
	if !m.s.state.Ready() && !m.s.state.Alone() {
		return storeactor.Keyspace{}, errKeysBeforeReady
	}
	return m.s.cfg.Store.Keyspace(ctx, q)
}

func (m pagesMember) WatchStreams(ctx context.Context, streamsMax, watchesMax int) ([]proto.StreamInfo, error) {
	return m.s.cfg.Watch.Inspect(ctx, streamsMax, watchesMax)
}

func (m pagesMember) WatchConnections() map[uint64]*conn.Conn {
	connections := map[uint64]*conn.Conn{}
	for number, c := range m.s.watchers.Range {
		connections[number.(uint64)] = c.(*conn.Conn)
	}
	return connections
}

// watchers maps the number of each open watch stream to its *conn.Conn.
type watchers struct{ sync.Map }

// note records the connection of a watch stream until remove is called. A stream with the number 0 is not recorded.
func (w *watchers) note(ctx context.Context, number uint64) (remove func()) {
	if number == 0 {
		return func() {}
	}
	w.Store(number, conn.Of(ctx))
	return func() { w.Delete(number) }
}
