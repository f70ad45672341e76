//go:build long

package faults

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/actors"
	"troupe/integration/clustertest"
)

const (
	// The lists of all readers together are larger than largeBytes.
	listKeys, valueBytes, readers = 100, 100 << 10, 40
	// holdTime is how long a reader leaves its list unread.
	holdTime   = 400 * time.Millisecond
	writePause = 20 * time.Millisecond
)

// paced stretches a time for an emulated member, which needs seconds to build one list.
func paced(d time.Duration) time.Duration {
	if *emulated {
		return 30 * d
	}
	return d
}

func listPut(i int) *pb.PutRequest {
	return &pb.PutRequest{Key: fmt.Appendf(nil, "list/%03d", i%listKeys), Value: make([]byte, valueBytes)}
}

func (r *run) fillList() {
	m := r.Leader(r.t)
	for i := range listKeys {
		clustertest.Retry(r.t, "fill the list", func(ctx context.Context) error {
			_, err := m.API.Put(ctx, listPut(i))
			return err
		})
	}
}

// flood is clients of one member that rewrite a list, and ask for it without reading it. Their calls may be refused.
type flood struct {
	cancel  context.CancelFunc
	clients sync.WaitGroup
}

func startFlood(t *testing.T, m *clustertest.Member) *flood {
	ctx, cancel := context.WithCancel(t.Context())
	f := &flood{cancel: cancel}
	f.clients.Go(func() {
		for i := 0; actors.Pause(ctx, paced(writePause)) == nil; i++ {
			_, _ = m.API.Put(ctx, listPut(i))
		}
	})
	for i := range readers {
		conn, err := m.Dial() // the lists of one connection would take turns
		must(t, err)
		f.clients.Go(func() {
			defer conn.Close()
			_ = actors.Pause(ctx, paced(holdTime)*time.Duration(i)/readers)
			for ctx.Err() == nil {
				holdList(ctx, conn)
			}
		})
	}
	return f
}

func holdList(ctx context.Context, conn *grpc.ClientConn) {
	ctx, cancel := context.WithTimeout(ctx, paced(holdTime))
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
	if err == nil {
		_ = stream.SendMsg(&pb.RangeRequest{Key: []byte("list/"), RangeEnd: []byte("list0")})
	}
	<-ctx.Done()
}

func (f *flood) stop() {
	f.cancel()
	f.clients.Wait()
}
