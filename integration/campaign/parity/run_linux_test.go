//go:build long

package parity

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/campaign/parity/internal/wan"
	"troupe/integration/harness"
)

const (
	// setUpTimeout bounds everything before the faults.
	setUpTimeout = 2 * time.Minute
	// faultTime is how long the faults last and the clients call. It is twice a lease's TTL.
	faultTime = 20 * time.Second
	// eventDelay is when the event begins, and eventTimeout when it is given up.
	eventDelay, eventTimeout = 2 * time.Second, 50 * time.Second
	// recoveryTimeout bounds the wait for all members to serve again.
	recoveryTimeout = 30 * time.Second
	// callTimeout is a client's deadline. It is above the servers' own request timeout with default flags.
	callTimeout = 10 * time.Second
)

// run is one scenario on one kind of server.
type run struct {
	*cluster
	*tally
	// transfersAtStops counts the leaders that have handed over at a restart.
	transfersAtStops atomic.Int32
}

// play sets a cluster up on a perfect network, applies the faults after a delay while clients use it, ends them, and
// looks at what is left. An error means that the scenario could not be tried.
func play(s Scenario, dir string, delay time.Duration) (Result, error) {
	c, err := newCluster(s, dir)
	if err != nil {
		return Result{}, err
	}
	r := &run{cluster: c, tally: newTally()}
	ctx := context.Background() // whatever is left ends with the process
	clients, term, err := r.setUp(ctx)
	if err != nil {
		return Result{}, fmt.Errorf("set up: %w", err)
	}
	sleep(ctx, delay)
	before := r.peerBytes()
	go r.supervise(ctx)

	faulty, cancel := context.WithTimeout(ctx, faultTime)
	defer cancel()
	var faults, rest sync.WaitGroup
	r.betweenMembers(0, func(l *wan.Conditions) { l.Delay = time.Duration(s.RoundTrip) * time.Millisecond / 2 })
	for _, f := range s.Faults {
		if strike := faultActions[f.Kind]; strike != nil {
			faults.Go(func() { strike(r, faulty, f) })
		} else if e, ok := eventActions[f.Kind]; ok {
			rest.Go(func() { r.runEvent(ctx, e, f) })
		}
	}
	if s.Crowd != "" {
		rest.Go(func() { clients.sendCrowd(s.Crowd) })
	}
	var calls sync.WaitGroup
	calls.Go(func() { clients.work(ctx, faulty) })
	<-faulty.Done()
	faults.Wait()
	rest.Wait()
	r.awaitRecovery(ctx)
	calls.Wait()

	for link, bytes := range r.peerBytes() {
		r.add(PeerBytes, int(bytes-before[link])>>10, link)
	}
	r.inspect(ctx, term)
	clients.inspect(ctx)
	return r.result(), nil
}

// setUp returns the clients and the term of a cluster that member 1 leads, unless that is absent.
func (r *run) setUp(lifetime context.Context) (*clients, uint64, error) {
	ctx, cancel := context.WithTimeout(lifetime, setUpTimeout)
	defer cancel()
	for i, m := range r.initialMembers() {
		// Member 1 should win the first election: after a transfer, troupe would leave the leader alone for a minute.
		if err := r.launch(m, fmt.Sprint("--initial-election-tick-advance=", i == 0)); err != nil {
			return nil, 0, err
		}
	}
	for _, m := range r.initialMembers() {
		if !m.server.Log().Wait(ctx, harness.ReadyMessage) {
			return nil, 0, fmt.Errorf("%s is not ready:\n%s", m.name, m.server.Log().Ending())
		}
	}
	if err := r.elect(ctx, r.members[0]); err != nil {
		return nil, 0, err
	}
	if r.scenario.Auth {
		if err := r.once(ctx, enableAuth, r.members[0]); err != nil {
			return nil, 0, err
		}
		r.loggedIn = true
	}
	for _, f := range r.scenario.Faults {
		if prepare := eventActions[f.Kind].prepare; prepare != nil {
			if err := prepare(r, ctx, f); err != nil {
				return nil, 0, fmt.Errorf("prepare %s: %w", f.Kind, err)
			}
		}
	}
	// The firewall comes last. Behind it, a leader may fail to replicate the data that the events need.
	for _, f := range r.scenario.Faults {
		if f.Kind != "firewall" {
			continue
		}
		if err := r.restartBehindFirewall(ctx, f); err != nil {
			return nil, 0, err
		}
	}
	clients, err := r.startClients(lifetime, ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("start the clients: %w", err)
	}
	term, err := r.term(ctx)
	return clients, term, err
}

// elect makes a member the leader.
func (r *run) elect(ctx context.Context, to *member) error {
	return r.insist(ctx, func(ctx context.Context, client *clientv3.Client) error {
		status, err := client.Status(ctx, to.url)
		if err != nil || status.Leader == status.Header.MemberId {
			return err
		}
		move := func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.MoveLeader(ctx, status.Header.MemberId)
			return err
		}
		for _, m := range r.running() {
			if err = r.once(ctx, move, m); err == nil { // only the leader accepts it
				break
			}
		}
		return err
	}, to)
}

func enableAuth(ctx context.Context, client *clientv3.Client) error {
	_, added := client.UserAdd(ctx, "root", password)
	_, granted := client.UserGrantRole(ctx, "root", "root")
	_, enabled := client.AuthEnable(ctx)
	return errors.Join(added, granted, enabled)
}

// running returns the members that should be running.
func (r *run) running() (members []*member) {
	for _, m := range r.members {
		m.mu.Lock()
		if m.wanted {
			members = append(members, m)
		}
		m.mu.Unlock()
	}
	return members
}

// supervise samples the disk use, and restarts members that exit, as systemd would. A member counts once.
func (r *run) supervise(ctx context.Context) {
	const interval, samplesPerRestart = 100 * time.Millisecond, 20
	counted := map[*member]bool{}
	for sample := 1; ctx.Err() == nil; sample++ {
		due := time.Now().Add(interval)
		sleep(ctx, interval)
		r.noteWakeUp(time.Since(due))
		for _, m := range r.members {
			r.atLeast(PeakDisk, float64(m.diskUse()>>20))
			lastLine, exited := m.exited()
			if exited && !counted[m] {
				counted[m] = true
				r.count(Exits, fmt.Errorf("%s: %s", m.name, lastLine))
			}
			if exited && sample%samplesPerRestart == 0 {
				r.count(Exits, r.launch(m))
			}
		}
	}
}

// awaitRecovery measures how long it takes until every member serves.
func (r *run) awaitRecovery(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	defer r.since(Recovery, time.Now())
	var all sync.WaitGroup
	for _, m := range r.running() {
		all.Go(func() { _ = r.awaitServing(ctx, m) }) // the time says that it failed
	}
	all.Wait()
}

func (r *run) term(ctx context.Context) (term uint64, err error) {
	err = r.insist(ctx, func(ctx context.Context, client *clientv3.Client) error {
		response, err := client.Get(ctx, "probe")
		if err == nil {
			term = response.Header.RaftTerm
		}
		return err
	}, r.running()...)
	return term, err
}

// inspect counts elections and alarms. A cluster that cannot tell has failed an operator's call.
func (r *run) inspect(ctx context.Context, firstTerm uint64) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	term, err := r.term(ctx)
	if err != nil {
		r.count(FailedEvents, fmt.Errorf("no read after the faults: %w", err))
		return
	}
	r.atLeast(Elections, float64(term-firstTerm)-float64(r.handOvers()))
	r.count(FailedEvents, r.insist(ctx, func(ctx context.Context, client *clientv3.Client) error {
		list, err := client.AlarmList(ctx)
		if err != nil {
			return err
		}
		for _, alarm := range list.Alarms {
			r.count(Alarms, errors.New(alarm.Alarm.String()))
			if alarm.Alarm == pb.AlarmType_CORRUPT { // no scenario damages a file
				r.count(Violations, errors.New("a member has raised the alarm CORRUPT"))
			}
		}
		return nil
	}, r.running()...))
}

// handOvers counts the transfers by which troupe avoids a bad link or disk, and those of either server at a restart.
// They raise the term, but leave the cluster without a leader for a round trip only, and any call that they fail is
// counted.
func (r *run) handOvers() int {
	count := int(r.transfersAtStops.Load())
	for _, m := range r.running() {
		m.mu.Lock()
		for _, line := range m.server.Log().Lines() {
			if handOverLine.MatchString(line) {
				count++
			}
		}
		m.mu.Unlock()
	}
	return count
}

// peerBytes returns what each member has received from the others.
func (r *run) peerBytes() map[string]int64 {
	received := map[string]int64{}
	for _, l := range r.links(0) {
		received[fmt.Sprint("to m", l[1])] += r.network.Bytes(l[0], l[1])
	}
	return received
}

var handOverLine = regexp.MustCompile(`"msg":"[^"]*handing leadership`)
