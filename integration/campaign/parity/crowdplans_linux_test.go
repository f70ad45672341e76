//go:build long

package parity

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"troupe/integration/campaign/parity/internal/wan"
)

const (
	// planTimeout bounds a whole crowd, and busyTime is for how long a busy one begins calls.
	planTimeout, busyTime = 150 * time.Second, faultTime - 2*time.Second
	// connectionsMax is the size of a crowd of connections where descriptors abound.
	connectionsMax = 34_000
	// crowdKey is what the crowd watches and reads, and largeKey holds largeBytes.
	crowdKey, largeKey, largeBytes = "crowd", "crowd-large", 1 << 20
)

// crowdPlan is what a kind of crowd does.
type crowdPlan struct {
	// slots is its weight in the campaign, and shared the number of HTTP/2 connections that its calls share.
	slots  int64
	shared int
	play   func(*crowdRun, context.Context)
}

// crowdPlans are sized just above the powers of two at which a server is likely to have a fixed bound.
var crowdPlans = map[string]crowdPlan{
	"json":         {3, 1, holdConnections((*crowdRun).watchJSON)},
	"grpc":         {3, 1, holdConnections((*crowdRun).connectAndWatch)},
	"probes":       {3, 1, holdConnections((*crowdRun).probe)},
	"silent":       {3, 1, holdConnections((*crowdRun).connectSilently)},
	"streams":      {3, 1, holdCalls(25_000, (*crowdRun).watchShared)},
	"watches":      {6, 16, holdCalls(135_000, (*crowdRun).watchShared)},
	"json-streams": {6, 128, holdCalls(34_000, (*crowdRun).watchJSON)},
	"renewals":     {6, 8, holdCalls(68_000, (*crowdRun).renew)},
	"reads":        {3, 8, holdCalls(68_000, (*crowdRun).beginRead)},
	"writes":       {3, 8, holdCalls(34_000, (*crowdRun).beginWrite)},
	"locks":        {3, 8, holdCalls(17_000, (*crowdRun).beginLock)},
	"logins":       {3, 8, holdCalls(34_000, (*crowdRun).beginLogin)},
	"operators":    {3, 8, holdCalls(34_000, (*crowdRun).beginOperatorCall)},
	"uploads":      {6, 32, holdCalls(700, (*crowdRun).beginUpload)},
	"downloads":    {6, 32, (*crowdRun).download},
	"one-address":  {3, 1, (*crowdRun).shareOneAddress},
	"addresses":    {3, 1, (*crowdRun).burstAmongAddresses},
	"deadlines":    {3, 1, (*crowdRun).floodWithDeadlines},
}

// crowdRun is a crowd in its own process. All of it goes to one member, because bounds are per member. It uses plain
// gRPC, as clients in other languages do, so that no retry hides a refusal. Its connections end with the process.
type crowdRun struct {
	*tally
	url *url.URL
	tls *tls.Config
	// connections is 60 % of the member's descriptors: more than a half, with plenty to spare.
	connections int
	shared      []*grpc.ClientConn
	json        []*http.Client
	token       string
	lease       int64
}

// playCrowd counts the server's failures, and returns its own.
func playCrowd(order crowd, config *tls.Config, measured *tally) error {
	var own syscall.Rlimit
	member, err := url.Parse(order.URLs[0])
	err = errors.Join(err, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &own), wan.ClaimAliases())
	if err != nil {
		return err
	}
	c := &crowdRun{tally: measured, url: member, tls: config,
		connections: min(connectionsMax, cmp.Or(order.Descriptors, int(own.Cur))*6/10)}
	plan := crowdPlans[order.Kind]
	for range plan.shared {
		c.shared = append(c.shared, c.connect(0))
		c.json = append(c.json, newJSONClient(config, order.Kind == "json-streams"))
	}
	ctx, cancel := context.WithTimeout(context.Background(), planTimeout)
	defer cancel()
	if order.LoggedIn {
		login, err := pb.NewAuthClient(c.shared[0]).Authenticate(ctx, rootLogin)
		c.count(FailedCrowd, err)
		c.token = login.GetToken()
		ctx = metadata.AppendToOutgoingContext(ctx, "token", c.token)
	}
	lease, err := pb.NewLeaseClient(c.shared[0]).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 3600})
	c.count(FailedCrowd, err)
	c.lease = lease.GetID()
	plan.play(c, ctx)
	c.unfinished = ctx.Err() != nil
	return nil
}

// dialFrom connects from one of the clients' addresses.
func dialFrom(ctx context.Context, address int, to string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: clientHost.Alias(address).AsSlice()}, KeepAlive: -1}
	return dialer.DialContext(ctx, "tcp", to)
}

// connect returns a client that connects from an address at its first call.
func (c *crowdRun) connect(address int) *grpc.ClientConn {
	security := insecure.NewCredentials()
	if c.tls != nil {
		security = credentials.NewTLS(c.tls)
	}
	client, err := grpc.NewClient("passthrough:///"+c.url.Host, grpc.WithTransportCredentials(security),
		grpc.WithReadBufferSize(4<<10),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return dialFrom(ctx, address, to) }))
	if err != nil {
		panic(err) // the options are fixed
	}
	return client
}

// opener opens call or connection number i, and returns what completes it.
type opener func(c *crowdRun, ctx context.Context, i int) (finish func() error, err error)

func holdCalls(count int, open opener) func(*crowdRun, context.Context) {
	return func(c *crowdRun, ctx context.Context) { c.hold(ctx, count, open) }
}

func holdConnections(open opener) func(*crowdRun, context.Context) {
	return func(c *crowdRun, ctx context.Context) { c.hold(ctx, c.connections, open) }
}

// hold opens everything, writes crowdKey on a shared connection, and then completes everything at once. So all are open
// together, however fast the server is.
func (c *crowdRun) hold(ctx context.Context, count int, open opener) {
	finishers := make(chan func() error, count)
	var opening errgroup.Group
	opening.SetLimit(256)
	for i := range count {
		opening.Go(func() error {
			finish, err := open(c, ctx, i)
			c.count(FailedCrowd, err)
			if err == nil {
				finishers <- finish
			}
			return nil
		})
	}
	_ = opening.Wait() // the errors have been counted
	close(finishers)
	if err := putBytes(ctx, c.shared[0], crowdKey, 1); err != nil {
		c.add(FailedCrowd, 1+len(finishers), fmt.Sprint("not completed, because a put beside them failed: ", err))
		return
	}
	var all sync.WaitGroup
	for finish := range finishers {
		all.Go(func() { c.count(FailedCrowd, finish()) })
	}
	all.Wait()
}

func (c *crowdRun) download(ctx context.Context) {
	c.count(FailedCrowd, putBytes(ctx, c.shared[0], largeKey, largeBytes))
	c.hold(ctx, 600, (*crowdRun).beginDownload)
}

// shareOneAddress is 200 light clients behind a proxy, beside 12 greedy hosts.
func (c *crowdRun) shareOneAddress(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for host := range 12 {
		client := c.connect(1 + host)
		all.Go(func() {
			flood(ctx, 32, callTimeout, func(ctx context.Context) error { return putBytes(ctx, client, crowdKey, 100) })
		})
	}
	c.putLightly(ctx, 200, 1)
}

// burstAmongAddresses is many light hosts, and one that sends bursts as kube-apiserver does.
func (c *crowdRun) burstAmongAddresses(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	hosts := min(1100, c.connections)
	all.Go(func() { c.putLightly(ctx, hosts, hosts) })
	for range 3 {
		sleep(ctx, busyTime/4)
		for range 300 {
			all.Go(func() { c.timePut(ctx, c.shared[0], crowdKey) })
		}
	}
}

// floodWithDeadlines is a client that gives each of its costly transactions a second, beside a few light ones.
func (c *crowdRun) floodWithDeadlines(ctx context.Context) {
	txn, client := new(pb.TxnRequest), pb.NewKVClient(c.connect(100))
	for i := range 128 {
		txn.Success = append(txn.Success, putOp(fmt.Sprint("crowd/", i), 1))
	}
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { c.putLightly(ctx, 10, 10) })
	flood(ctx, 512, time.Second, func(ctx context.Context) error {
		_, err := client.Txn(ctx, txn)
		return err
	})
}

// putLightly runs clients that each have a connection and a prefix, and put once a second.
func (c *crowdRun) putLightly(ctx context.Context, clients, addresses int) {
	var all sync.WaitGroup
	defer all.Wait()
	end := time.Now().Add(busyTime)
	for i := range clients {
		sleep(ctx, time.Second/time.Duration(clients))
		all.Go(func() {
			for client := c.connect(i % addresses); time.Now().Before(end); {
				next := time.Now().Add(time.Second)
				c.timePut(ctx, client, fmt.Sprintf("/crowd%d/key", i))
				sleep(ctx, time.Until(next))
			}
		})
	}
}

func (c *crowdRun) timePut(ctx context.Context, client *grpc.ClientConn, key string) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	began := time.Now()
	err := putBytes(ctx, client, key, 100)
	c.count(FailedCrowd, err)
	if err == nil {
		c.since(CrowdLatency, began)
	}
}

// flood keeps calls in flight for busyTime. Their failures do not count: what matters is what they do to others.
func flood(ctx context.Context, calls int, timeout time.Duration, do func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, busyTime)
	defer cancel()
	var all sync.WaitGroup
	defer all.Wait()
	for range calls {
		all.Go(func() {
			for ctx.Err() == nil {
				attempt, cancel := context.WithTimeout(ctx, timeout)
				if do(attempt) != nil {
					sleep(attempt, 100*ms)
				}
				cancel()
			}
		})
	}
}
