package floods

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"troupe/integration/bench/internal/rpc"
)

const (
	// GreedyFlag makes the program run as a greedy client of another one.
	GreedyFlag = "-greedy"
	// allKeys, as both ends of a range, selects every key.
	allKeys         = "\x00"
	greedyLargeSize = 200_000
	// greedyTTL outlasts a row, so that no lease expires.
	greedyTTL = 3600
	// greedyHistory is how many revisions a watch goes back: few enough that it is reopened while it is measured.
	greedyHistory = 5000
)

// greedyOrder describes a client whose callers each repeat one call without a pause.
type greedyOrder struct {
	// Load is the name of one of floodLoads.
	Load     string
	Endpoint string
	// From is the client's own IP address.
	From                 string
	Connections, Callers int
	// Keys is the number of loaded keys, and Revision the revision after loading.
	Keys     int
	Revision int64
	// ListEnd, if set, keeps the keys from it on out of the lists.
	ListEnd string
}

// greedyReport counts the calls that have ended so far.
type greedyReport struct {
	At            time.Time
	Calls, Failed int64
	FirstFailure  string
}

// ServeGreedy is a greedy client's process. It reads an order, connects and reports. The next line starts the callers,
// and every line is answered with a report. It ends when its input closes.
func ServeGreedy(in io.Reader, out io.Writer) error {
	lines, reports := bufio.NewScanner(in), json.NewEncoder(out)
	if !lines.Scan() {
		return errors.New("greedy client: no order")
	}
	var g greedyClient
	if err := json.Unmarshal(lines.Bytes(), &g.order); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer func() { g.conns.Close() }()
	if err := g.connect(ctx); err != nil {
		return fmt.Errorf("greedy client: %w", err)
	}
	start := sync.OnceFunc(func() {
		for caller := range g.order.Callers {
			go g.repeat(ctx, caller)
		}
	})
	for {
		if err := reports.Encode(g.report()); err != nil {
			return err
		}
		if !lines.Scan() {
			return lines.Err()
		}
		start()
	}
}

// greedyClient carries out a greedyOrder.
type greedyClient struct {
	order         greedyOrder
	call          greedyCall
	conns         rpc.Connections
	calls, failed atomic.Int64
	firstFailure  atomic.Pointer[string]
}

func (g *greedyClient) connect(ctx context.Context) error {
	for _, load := range floodLoads() {
		if load.name == g.order.Load {
			g.call = load.call
		}
	}
	if g.call == nil {
		return fmt.Errorf("no load %q", g.order.Load)
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(g.order.From)}}
	for range g.order.Connections {
		conn, err := grpc.NewClient("passthrough:///"+g.order.Endpoint,
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				return dialer.DialContext(ctx, "tcp", address)
			}),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
		if err != nil {
			return err
		}
		g.conns = append(g.conns, conn)
		if err := greedyGet(ctx, conn, &g.order, 0); err != nil {
			return err
		}
	}
	return nil
}

func (g *greedyClient) repeat(ctx context.Context, caller int) {
	for ctx.Err() == nil {
		if err := g.call(ctx, g.conns.At(caller), &g.order, caller); err != nil {
			text := err.Error()
			g.firstFailure.CompareAndSwap(nil, &text)
			g.failed.Add(1)
			time.Sleep(rpc.RetryPause)
			continue
		}
		g.calls.Add(1)
	}
}

func (g *greedyClient) report() greedyReport {
	r := greedyReport{At: time.Now(), Calls: g.calls.Load(), Failed: g.failed.Load()}
	if text := g.firstFailure.Load(); text != nil {
		r.FirstFailure = *text
	}
	return r
}

// greedyCall is one call of one caller.
type greedyCall func(ctx context.Context, conn *grpc.ClientConn, order *greedyOrder, caller int) error

func callUndecoded(ctx context.Context, conn *grpc.ClientConn, method string, request proto.Message) error {
	return conn.Invoke(ctx, method, request, &rpc.SizedAnswer{}, grpc.ForceCodecV2(rpc.RawCodec{}))
}

// repeated returns a call that is the same for all callers.
func repeated(method string, request proto.Message) greedyCall {
	return func(ctx context.Context, conn *grpc.ClientConn, _ *greedyOrder, _ int) error {
		return callUndecoded(ctx, conn, method, request)
	}
}

func (o *greedyOrder) ownKey(caller int) []byte {
	return fmt.Appendf(nil, "/greedy/%s/%04d", o.From, caller)
}

func greedyPut(size int) greedyCall {
	value := make([]byte, size)
	return func(ctx context.Context, conn *grpc.ClientConn, order *greedyOrder, caller int) error {
		return callUndecoded(ctx, conn, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: order.ownKey(caller), Value: value})
	}
}

func greedyGet(ctx context.Context, conn *grpc.ClientConn, order *greedyOrder, caller int) error {
	return callUndecoded(ctx, conn, pb.KV_Range_FullMethodName,
		&pb.RangeRequest{Key: []byte(floodKey(caller % order.Keys))})
}

func greedyList(ctx context.Context, conn *grpc.ClientConn, order *greedyOrder, _ int) error {
	return callUndecoded(ctx, conn, pb.KV_Range_FullMethodName,
		&pb.RangeRequest{Key: []byte(allKeys), RangeEnd: []byte(cmp.Or(order.ListEnd, allKeys))})
}

// oldestKey is the query with which a lock recipe finds the owner.
func oldestKey() *pb.RangeRequest {
	return &pb.RangeRequest{
		Key: []byte(allKeys), RangeEnd: []byte(allKeys), Limit: 1,
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND,
	}
}

func greedyTxn(ctx context.Context, conn *grpc.ClientConn, order *greedyOrder, caller int) error {
	return callUndecoded(ctx, conn, pb.KV_Txn_FullMethodName, &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: order.ownKey(caller)}}},
		{Request: &pb.RequestOp_RequestRange{RequestRange: oldestKey()}},
	}})
}

// greedyWatch opens a stream, receives the history up to the last loaded key, and closes it.
func greedyWatch(ctx context.Context, conn *grpc.ClientConn, order *greedyOrder, _ int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := rpc.OpenWatchStream(ctx, conn)
	if err != nil {
		return err
	}
	if err := stream.Create(allKeys, allKeys, max(order.Revision-greedyHistory, 1)); err != nil {
		return err
	}
	for {
		response, err := stream.Receive()
		if err != nil || response.Last >= order.Revision {
			return err
		}
		if response.Canceled {
			return errors.New("the watch was canceled")
		}
	}
}

// greedyProcesses are running greedy clients.
type greedyProcesses []*rpc.Child

// startGreedy starts a process for each order and waits until all are connected. The first poll starts their calls.
func startGreedy(ctx context.Context, orders []greedyOrder) (greedyProcesses, error) {
	var all greedyProcesses
	for _, order := range orders {
		encoded, _ := json.Marshal(order) // strings and numbers always encode
		c, err := rpc.StartChild(ctx, GreedyFlag, encoded)
		if err != nil {
			all.end()
			return nil, err
		}
		all = append(all, c)
	}
	if _, err := all.reports(); err != nil {
		all.end()
		return nil, err
	}
	return all, nil
}

// poll asks all processes at once for their counts.
func (p greedyProcesses) poll() ([]greedyReport, error) {
	for _, c := range p {
		if err := c.Resume(); err != nil {
			return nil, err
		}
	}
	return p.reports()
}

func (p greedyProcesses) reports() ([]greedyReport, error) {
	all := make([]greedyReport, len(p))
	for i, c := range p {
		if !c.Reports.Scan() {
			return nil, errors.Join(errors.New("a greedy client has ended"), c.Reports.Err())
		}
		if err := json.Unmarshal(c.Reports.Bytes(), &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (p greedyProcesses) end() {
	for _, c := range p {
		c.End()
	}
}
