//go:build long

package parity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

// event is what an operator does. prepare runs before the faults, and act among them.
type event struct {
	prepare, act func(r *run, ctx context.Context, f Fault) error
}

var eventActions = map[string]event{
	"restart":         {nil, (*run).restart},
	"absence":         {(*run).leave, (*run).comeBack},
	"join":            {(*run).addLearner, (*run).join},
	"backup":          {(*run).fill, (*run).backup},
	"compaction":      {(*run).writeHistory, (*run).compact},
	"defragmentation": {(*run).fill, (*run).defragment},
}

func (r *run) runEvent(ctx context.Context, e event, f Fault) {
	ctx, cancel := context.WithTimeout(ctx, eventDelay+eventTimeout)
	defer cancel()
	sleep(ctx, eventDelay)
	r.count(FailedEvents, e.act(r, ctx, f))
}

// bytesInFlight bounds the set-up's puts. With more, heartbeats wait so long on a distant link that leaders step down.
const bytesInFlight = 400_000

// write puts values of a size to so many keys in turn.
func (r *run) write(ctx context.Context, puts, keys, size int) error {
	value := strings.Repeat("v", size)
	return r.once(ctx, func(ctx context.Context, client *clientv3.Client) error {
		var all errgroup.Group
		all.SetLimit(min(32, bytesInFlight/size))
		for i := range puts {
			all.Go(func() (err error) {
				for range 3 { // an election in a busy machine is no reason to give the scenario up
					if _, err = client.Put(ctx, fmt.Sprint("data/", i%keys), value); err == nil {
						break
					}
				}
				return err
			})
		}
		return all.Wait()
	}, r.running()[0])
}

// fill makes a database of 4 or 30 MB.
func (r *run) fill(ctx context.Context, f Fault) error {
	keys := level(f, 40, 300)
	return r.write(ctx, keys, keys, 100_000)
}

func (r *run) writeHistory(ctx context.Context, f Fault) error {
	return r.write(ctx, level(f, 500, 3000), 50, 4000)
}

func (r *run) compact(ctx context.Context, f Fault) error {
	return r.once(ctx, compactAll, r.targets(f)...)
}

// compactAll compacts the history of the set-up, and none that a watch could still need.
func compactAll(ctx context.Context, client *clientv3.Client) error {
	last, err := client.Get(ctx, "data/", append(clientv3.WithLastRev(), clientv3.WithKeysOnly())...)
	if err != nil {
		return err
	}
	_, err = client.Compact(ctx, last.Kvs[0].ModRevision, clientv3.WithCompactPhysical())
	return err
}

// leave stops a member, and has the others write and compact a history that is much larger than their database. The
// harsh one is longer than what etcd keeps in its log.
func (r *run) leave(ctx context.Context, f Fault) error {
	r.targets(f)[0].stop(syscall.SIGTERM)
	for range level(f, 1, 6) {
		if err := r.write(ctx, 1000, 50, 2000); err != nil {
			return err
		}
		if err := r.once(ctx, compactAll, r.running()[0]); err != nil {
			return err
		}
	}
	return r.elect(ctx, r.running()[0])
}

func (r *run) comeBack(ctx context.Context, f Fault) error { return r.start(ctx, r.targets(f)...) }

// start launches members, and measures the time until all serve.
func (r *run) start(ctx context.Context, members ...*member) error {
	defer r.since(UntilReady, time.Now())
	var all errgroup.Group
	for _, m := range members {
		if err := r.launch(m); err != nil {
			return err
		}
		all.Go(func() error { return r.awaitServing(ctx, m) })
	}
	return all.Wait()
}

// restart stops members cleanly or kills them. Both servers start again at the same moment of the scenario, however
// long they take to stop.
func (r *run) restart(ctx context.Context, f Fault) error {
	var all sync.WaitGroup
	for _, m := range r.targets(f) {
		all.Go(func() { r.stopCounting(m, level(f, syscall.SIGTERM, syscall.SIGKILL)) })
	}
	sleep(ctx, level(f, stopGrace, time.Second))
	all.Wait()
	return r.start(ctx, r.targets(f)...)
}

// stopCounting stops a member, and counts the transfers that it finishes meanwhile. One that fails is an election.
func (r *run) stopCounting(m *member, signal syscall.Signal) {
	m.mu.Lock()
	log := m.server.Log()
	m.mu.Unlock()
	before := len(log.Lines()) // etcd logs the transfers of the set-up in the same words
	m.stop(signal)
	for _, line := range log.Lines()[before:] {
		if strings.Contains(line, `"msg":"leadership transfer finished"`) {
			r.transfersAtStops.Add(1)
		}
	}
}

// newcomer returns the cluster's record of the member that joins, or nil. A call that failed may have had its effect.
func (r *run) newcomer(ctx context.Context, client *clientv3.Client) (*pb.Member, error) {
	list, err := client.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	for _, listed := range list.Members {
		if slices.Contains(listed.PeerURLs, r.members[len(r.members)-1].peer) {
			return listed, nil
		}
	}
	return nil, nil
}

// addLearner belongs to the set-up, so that both servers start the member at the same moment of the scenario.
func (r *run) addLearner(ctx context.Context, f Fault) error {
	if err := r.fill(ctx, f); err != nil {
		return err
	}
	return r.insist(ctx, func(ctx context.Context, client *clientv3.Client) error {
		added, err := r.newcomer(ctx, client)
		if err == nil && added == nil {
			_, err = client.MemberAddAsLearner(ctx, []string{r.members[len(r.members)-1].peer})
		}
		return err
	}, r.members[0])
}

// join starts the learner and promotes it.
func (r *run) join(ctx context.Context, _ Fault) error {
	m := r.members[len(r.members)-1]
	defer r.since(UntilReady, time.Now())
	if err := r.launch(m); err != nil {
		return err
	}
	err := r.insist(ctx, func(ctx context.Context, client *clientv3.Client) error {
		added, err := r.newcomer(ctx, client)
		if err == nil && added.GetIsLearner() {
			_, err = client.MemberPromote(ctx, added.ID)
		}
		return err
	}, r.initialMembers()...)
	if err != nil {
		return fmt.Errorf("promote: %w", err)
	}
	return r.awaitServing(ctx, m)
}

// backup downloads a snapshot at 3 MB/s.
func (r *run) backup(ctx context.Context, f Fault) error {
	return r.once(ctx, func(ctx context.Context, client *clientv3.Client) error {
		response, err := client.SnapshotWithVersion(ctx)
		if err != nil {
			return err
		}
		defer response.Snapshot.Close()
		for err == nil {
			_, err = io.CopyN(io.Discard, response.Snapshot, 300_000)
			sleep(ctx, 100*ms)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}, r.targets(f)...)
}

func (r *run) defragment(ctx context.Context, f Fault) (err error) {
	for _, m := range r.targets(f) {
		err = errors.Join(err, r.once(ctx, func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.Defragment(ctx, m.url)
			return err
		}, m))
	}
	return err
}
