//go:build long

package parity

import (
	"context"
	"fmt"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

// memoryDraw is a container, its data, and the requests to its member. The last request deletes the data.
type memoryDraw struct {
	limitMiB, neighbourMiB     int
	keys, keyBytes, valueBytes int
	requests                   []string
}

func drawMemory(seed uint64) memoryDraw {
	// indexBytes is about what a key takes in etcd beside its bytes.
	const indexBytes = 500
	r := rand.New(rand.NewPCG(seed, 0))
	d := memoryDraw{
		limitMiB:   pick(r, []int{128, 128, 160, 192, 256}),
		keyBytes:   pick(r, []int{24, 24, 100, 1000}),
		valueBytes: pick(r, []int{8, 200, 1500, 3000, 20_000, 100_000, 1_000_000}),
	}
	d.neighbourMiB = d.limitMiB * pick(r, []int{0, 0, 15, 30}) / 100
	dataBytes := d.limitMiB << 20 * (4 + r.IntN(22)) / 100
	d.keys = dataBytes / (2*d.keyBytes + d.valueBytes + indexBytes)
	d.requests = []string{"fill"}
	for range 1 + r.IntN(3) {
		d.requests = append(d.requests, pick(r, []string{"fill", "list", "lists", "sorted", "txn", "clients"}))
	}
	for range r.IntN(3) {
		d.requests = append(d.requests, pick(r, []string{"watch", "watch-previous"}))
	}
	d.requests = append(d.requests, pick(r, []string{"delete", "delete-previous", "take", "revoke"}))
	return d
}

const drawnLease = 1

var drawnFrom, drawnEnd = []byte("/data/"), []byte("/data0")

// drawClient makes the requests of a draw, and repeats none.
type drawClient struct {
	memoryDraw
	ctx     context.Context
	server  *harness.Server
	conn    *grpc.ClientConn
	kv      pb.KVClient
	watches []pb.Watch_WatchClient
}

// play returns the first failure.
func (c *drawClient) play() error {
	_, err := pb.NewLeaseClient(c.conn).LeaseGrant(c.ctx, &pb.LeaseGrantRequest{ID: drawnLease, TTL: 3600})
	if err != nil {
		return err
	}
	for _, name := range c.requests {
		if err := c.request(name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, watch := range c.watches {
		r, err := watch.Recv()
		if err := c.wantAll(len(r.GetEvents()), err); err != nil {
			return fmt.Errorf("events: %w %s", err, r.GetCancelReason())
		}
	}
	_, err = c.kv.Put(c.ctx, &pb.PutRequest{Key: []byte("last")})
	return err
}

func (c *drawClient) request(name string) error {
	deletion := &pb.DeleteRangeRequest{Key: drawnFrom, RangeEnd: drawnEnd, PrevKv: name == "delete-previous"}
	switch name {
	case "fill":
		return c.fill()
	case "list":
		return c.list(pb.RangeRequest_KEY)
	case "sorted":
		return c.list(pb.RangeRequest_MOD)
	case "lists":
		var all errgroup.Group
		for range 3 {
			all.Go(func() error { return c.list(pb.RangeRequest_KEY) })
		}
		return all.Wait()
	case "txn":
		return c.listInTxn()
	case "take":
		return c.listInTxn(&pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: deletion}})
	case "clients":
		return c.connectClients()
	case "watch", "watch-previous":
		watch, err := c.watch(&pb.WatchCreateRequest{Key: drawnFrom, RangeEnd: drawnEnd, PrevKv: name != "watch"})
		c.watches = append(c.watches, watch)
		return err
	case "delete":
		r, err := c.kv.DeleteRange(c.ctx, deletion)
		return c.wantAll(int(r.GetDeleted()), err)
	case "delete-previous":
		r, err := c.kv.DeleteRange(c.ctx, deletion)
		return c.wantAll(len(r.GetPrevKvs()), err)
	case "revoke":
		_, err := pb.NewLeaseClient(c.conn).LeaseRevoke(c.ctx, &pb.LeaseRevokeRequest{ID: drawnLease})
		return err
	}
	panic("no such request: " + name)
}

func (c *drawClient) wantAll(keys int, err error) error {
	if err == nil && keys != c.keys {
		return fmt.Errorf("%d of %d keys", keys, c.keys)
	}
	return err
}

func (c *drawClient) fill() error {
	const batchBytes, batchKeys = 256 << 10, 128
	batch := min(batchBytes/(c.keyBytes+c.valueBytes)+1, batchKeys)
	value := make([]byte, c.valueBytes)
	for first := 0; first < c.keys; first += batch {
		txn := new(pb.TxnRequest)
		for i := first; i < min(first+batch, c.keys); i++ {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "%s%-*d", drawnFrom, c.keyBytes, i), Value: value}
			if c.requests[len(c.requests)-1] == "revoke" {
				put.Lease = drawnLease
			}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		if _, err := c.kv.Txn(c.ctx, txn); err != nil {
			return err
		}
	}
	return nil
}

func (c *drawClient) list(by pb.RangeRequest_SortTarget) error {
	r, err := c.kv.Range(c.ctx, &pb.RangeRequest{Key: drawnFrom, RangeEnd: drawnEnd, SortTarget: by})
	return c.wantAll(len(r.GetKvs()), err)
}

func (c *drawClient) listInTxn(then ...*pb.RequestOp) error {
	list := &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: drawnFrom, RangeEnd: drawnEnd}}
	r, err := c.kv.Txn(c.ctx, &pb.TxnRequest{Success: append([]*pb.RequestOp{{Request: list}}, then...)})
	if err != nil {
		return err
	}
	return c.wantAll(len(r.Responses[0].GetResponseRange().GetKvs()), nil)
}

// connectClients adds an idle watcher for each MiB of the limit.
func (c *drawClient) connectClients() error {
	for range c.limitMiB {
		if _, err := c.watch(&pb.WatchCreateRequest{Key: []byte("quiet")}); err != nil {
			return err
		}
	}
	return nil
}

// watch opens a connection that lasts until the draw ends.
func (c *drawClient) watch(create *pb.WatchCreateRequest) (pb.Watch_WatchClient, error) {
	conn, err := c.server.Dial()
	if err != nil {
		return nil, err
	}
	context.AfterFunc(c.ctx, func() { conn.Close() })
	stream, err := pb.NewWatchClient(conn).Watch(c.ctx)
	if err != nil {
		return nil, err
	}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	_ = stream.Send(request) // Recv has the error
	r, err := stream.Recv()
	if r.GetCanceled() {
		return nil, fmt.Errorf("cancelled: %s", r.CancelReason)
	}
	return stream, err
}
