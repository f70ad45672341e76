package rpc

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

const (
	// LoadConnections is the most connections that Parallel opens.
	LoadConnections = 16
	// RetryPause is the pause after a refusal for too many requests.
	RetryPause = 20 * time.Millisecond
	// ValueBytes is the size of a small value.
	ValueBytes = 256
	// CallLimit is above the servers' own request timeout.
	CallLimit = 10 * time.Second
)

// Connections are gRPC connections to one server.
type Connections []*grpc.ClientConn

// Dial opens n connections.
func Dial(s *harness.Server, n int) (Connections, error) {
	var all Connections
	for range n {
		c, err := s.Dial()
		if err != nil {
			all.Close()
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// Close closes every connection.
func (c Connections) Close() {
	for _, one := range c {
		one.Close()
	}
}

// At gives the connection of the i-th client.
func (c Connections) At(i int) *grpc.ClientConn { return c[i%len(c)] }

// Parallel calls work for 0 to n-1 from many clients; each client has a connection. It ends with the first error.
func Parallel(ctx context.Context, s *harness.Server, clients, n int, work func(ctx context.Context,
	conn *grpc.ClientConn, i int) error,
) error {
	conns, err := Dial(s, min(LoadConnections, clients))
	if err != nil {
		return err
	}
	defer conns.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var group sync.WaitGroup
	for client := range min(clients, n) {
		group.Go(func() {
			conn := conns.At(client)
			for ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if err := insist(ctx, func() error { return work(ctx, conn, i) }); err != nil {
					cancel(fmt.Errorf("load %d of %d: %w", i, n, err))
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

// insist does work again as long as it is refused for too many requests.
func insist(ctx context.Context, work func() error) error {
	for {
		err := work()
		if err == nil || !strings.Contains(err.Error(), "too many requests") {
			return err
		}
		select {
		case <-time.After(RetryPause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// PutOp returns a put for a transaction.
func PutOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

// Compact compacts and waits until the file has it.
func Compact(ctx context.Context, kv pb.KVClient, to int64) error {
	_, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: to, Physical: true})
	return err
}

// RandomValue returns the same incompressible bytes in every run. Virtual disks may skip blocks of zeros.
func RandomValue(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	return value
}
