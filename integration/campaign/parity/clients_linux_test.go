//go:build long

package parity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"golang.org/x/sync/errgroup"
)

const (
	leaseSeconds = 10
	// The history checks the keys under appPrefix.
	appPrefix, watchedPrefix, watchedEnd = "app/", "app/watched/", "app/watched0"
	// lastKey is written after the faults. Every watch that has not ended must report it.
	lastKey = watchedPrefix + "last"
)

// load is what the clients do.
type load struct {
	// every is the pause between two writes, and between two reads. They begin whether or not earlier ones have ended, so
	// that both servers get the same number.
	every time.Duration
	// valueBytes is the size of every other write.
	valueBytes int
	// holders is the number of leases, and of watches. Half of the watches require a leader.
	holders int
	// crowd is the number of further clients that connect, read and watch at once.
	crowd int
}

var loadsByName = map[string]load{
	"steady":    {every: 100 * ms, valueBytes: 100, holders: 4},
	"idle":      {every: 6 * time.Second, valueBytes: 100, holders: 4},
	"bulk":      {every: 100 * ms, valueBytes: 100_000, holders: 4},
	"thousands": {every: 100 * ms, valueBytes: 100, holders: 1000},
	"crowd":     {every: 100 * ms, valueBytes: 100, holders: 4, crowd: 1500},
}

// clients are the application of a run.
type clients struct {
	*run
	load
	endpoints []*member
	client    *clientv3.Client
	plain     *plainClient
	leases    []*lease
	// watches has a channel for each watch, which is closed when that has ended or has reported lastKey.
	watches []chan struct{}
}

type lease struct {
	id clientv3.LeaseID
	// ended is closed when the client has given the lease up.
	ended chan struct{}
}

// startClients takes the leases and opens the watches. They last for lifetime, and ctx bounds their start.
func (r *run) startClients(lifetime, ctx context.Context) (c *clients, err error) {
	c = &clients{run: r, load: loadsByName[r.scenario.Load], endpoints: r.initialMembers()}
	switch running := r.running(); r.scenario.At {
	case "leader":
		c.endpoints = running[:1]
	case "follower":
		c.endpoints = running[min(1, len(running)-1):][:1]
	}
	if c.client, err = r.connect(lifetime, c.endpoints...); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { c.client.Close() })()
	c.plain, err = r.startPlain(lifetime, ctx, c.plainMember())
	if err != nil {
		return nil, err
	}
	var all errgroup.Group
	all.SetLimit(32)
	for i := range c.holders {
		l, seen := &lease{ended: make(chan struct{})}, make(chan struct{})
		c.leases, c.watches = append(c.leases, l), append(c.watches, seen)
		all.Go(func() error { return errors.Join(c.hold(lifetime, l), c.watch(lifetime, i, seen)) })
	}
	return c, all.Wait()
}

// plainMember is the plain client's only address: a member that a fault singles out, or else one that all clients use.
func (c *clients) plainMember() *member {
	running := c.running()
	for _, f := range c.scenario.Faults {
		if f.Target != 0 && f.Kind != "restart" && slices.Contains(running, c.targets(f)[0]) {
			return c.targets(f)[0]
		}
	}
	if len(c.endpoints) == 1 {
		return c.endpoints[0]
	}
	return running[0]
}

func (c *clients) hold(ctx context.Context, l *lease) error {
	granted, err := c.client.Grant(ctx, leaseSeconds)
	if err != nil {
		return err
	}
	l.id = granted.ID
	renewals, err := c.client.KeepAlive(ctx, l.id)
	if err != nil {
		return err
	}
	go func() {
		defer close(l.ended)
		for range renewals {
			continue
		}
	}()
	return nil
}

// watch opens a watch. The first few get every write, and the others only the last.
func (c *clients) watch(ctx context.Context, number int, done chan struct{}) error {
	prefix, kind := watchedPrefix, "plain"
	if number >= 4 {
		prefix = lastKey
	}
	if number%2 == 1 {
		ctx, kind = clientv3.WithRequireLeader(ctx), "requires a leader"
	}
	responses, err := openWatch(ctx, c.client, prefix)
	// clientv3 logs in for each new stream, and etcd refuses that token on a member that has not applied the login yet.
	for tries := 0; err != nil && tries < 10 && sleep(ctx, 100*ms); tries++ {
		responses, err = openWatch(ctx, c.client, prefix)
	}
	if err != nil {
		return err
	}
	go func() {
		defer close(done)
		reason := errors.New("closed")
		for response := range responses {
			if err := response.Err(); err != nil {
				reason = err
			}
			if slices.ContainsFunc(response.Events, func(e *clientv3.Event) bool { return string(e.Kv.Key) == lastKey }) {
				return
			}
		}
		c.count(EndedWatches, fmt.Errorf("%s: %w", kind, reason))
	}()
	return nil
}

func openWatch(ctx context.Context, client *clientv3.Client, prefix string) (clientv3.WatchChan, error) {
	responses := client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	if first := <-responses; !first.Created || first.Err() != nil {
		return nil, errors.Join(errors.New("a watch was not created"), first.Err(), ctx.Err())
	}
	return responses, nil
}

// work begins calls while faulty lasts, and returns when all have ended.
func (c *clients) work(ctx, faulty context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	begin := func(failed Row, timeout time.Duration, do func(context.Context) error) {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			c.count(failed, do(ctx))
		})
	}
	began := time.Now()
	for i := range int(faultTime / c.every) {
		sleep(faulty, time.Until(began.Add(time.Duration(i)*c.every+c.every/2)))
		begin(FailedWrites, callTimeout, func(ctx context.Context) error { return c.put(ctx, i) })
		begin(FailedReads, callTimeout, c.get)
		if i%3 == 0 {
			begin(PlainCalls, callTimeout, c.plain.put)
			begin(PlainCalls, callTimeout, c.plain.get)
		}
		if i%20 == 10 {
			begin(FailedLocks, 2*callTimeout, func(ctx context.Context) error { return c.lock(ctx, i) })
		}
		if i == 30 && c.crowd > 0 {
			calls.Go(func() { c.sendCrowd("") })
		}
	}
}

func (c *clients) put(ctx context.Context, number int) error {
	began, key, size := time.Now(), fmt.Sprint(watchedPrefix, number), 100
	if number%2 == 1 {
		key, size = fmt.Sprint(appPrefix, "large/", number), c.valueBytes
	}
	if _, err := c.client.Put(ctx, key, strings.Repeat("v", size)); err != nil {
		return err
	}
	c.since(WriteLatency, began)
	return nil
}

func (c *clients) get(ctx context.Context) error {
	began := time.Now()
	err := read(ctx, c.client)
	if err == nil {
		c.since(ReadLatency, began)
	}
	return err
}

// lock takes and releases a lock under a new session. Each has a name of its own, so that one failure counts once.
func (c *clients) lock(ctx context.Context, number int) error {
	session, err := concurrency.NewSession(c.client, concurrency.WithTTL(leaseSeconds), concurrency.WithContext(ctx))
	if err != nil {
		return err
	}
	mutex := concurrency.NewMutex(session, fmt.Sprint("lock/", number))
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	return mutex.Unlock(ctx)
}

// inspect looks for broken guarantees, lost leases and silent watches.
func (c *clients) inspect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	c.count(FailedEvents, c.insist(ctx, c.findLosses, c.running()...))
	err := c.insist(ctx, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.Put(ctx, lastKey, "")
		return err
	}, c.running()...)
	c.count(FailedEvents, err)
	await := func(silent Row, done chan struct{}) {
		select {
		case <-done:
		case <-ctx.Done():
		}
		if err == nil && !closed(done) {
			c.count(silent, errors.New("the last write was not reported"))
		}
	}
	for _, done := range c.watches {
		await(SilentWatches, done)
	}
	await(PlainWatches, c.plain.watched)
	for _, violation := range c.history.Check().Violations {
		c.count(Violations, violation)
	}
}

func (c *clients) findLosses(ctx context.Context, client *clientv3.Client) error {
	// The history has the result.
	if _, err := client.Get(ctx, appPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly()); err != nil {
		return err
	}
	living, err := client.Leases(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(living.Leases, clientv3.LeaseStatus{ID: c.plain.lease}) {
		c.count(PlainLeases, errors.New("it expired"))
	}
	for _, l := range c.leases {
		if closed(l.ended) {
			c.count(LostLeases, errors.New("the client gave it up"))
		} else if !slices.Contains(living.Leases, clientv3.LeaseStatus{ID: l.id}) {
			c.count(LostLeases, errors.New("it expired"))
		}
	}
	return nil
}

func closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
