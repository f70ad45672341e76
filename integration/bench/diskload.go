package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// Scenarios whose results depend mostly on the disk.
const (
	bulkPrefix, bulkEnd = "snapshot/", "snapshot0"
	// bulkTxnOps keeps raft entries small: etcd holds thousands of them in memory and in its WAL, whatever their size.
	bulkTxnOps        = 10
	afterDefragKeys   = 60_400
	afterDefragWindow = 3 * time.Second
	downloadKeys      = 45_300
	// settleTime lets a server finish the deferred writes of a load.
	settleTime = 2 * time.Second
)

// afterDefragPace has enough clients for a single stall, which delays one put of each, to show in the p99.
var afterDefragPace = pace{clients: 20, perSecond: 400}

func bulkKey(i int) []byte { return fmt.Appendf(nil, "%s%08d", bulkPrefix, i) }

// loadBulk writes keys with values of 10 KB.
func loadBulk(t *trial, keys int) error {
	value := randomValue(snapshotValueBytes)
	clients, txns := loadBytes/(bulkTxnOps*len(value)), (keys+bulkTxnOps-1)/bulkTxnOps
	return parallel(t.ctx, t.server, clients, txns, func(ctx context.Context, conn *grpc.ClientConn, n int) error {
		txn := &pb.TxnRequest{}
		for i := n * bulkTxnOps; i < min((n+1)*bulkTxnOps, keys); i++ {
			txn.Success = append(txn.Success, putOp(bulkKey(i), value))
		}
		_, err := pb.NewKVClient(conn).Txn(ctx, txn)
		return err
	})
}

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

// withConn calls work with a new connection to the server.
func (t *trial) withConn(work func(conn *grpc.ClientConn) error) error {
	conn, err := t.server.Dial()
	if err != nil {
		return err
	}
	return errors.Join(work(conn), conn.Close())
}

// setSize records the database size in MB.
func (t *trial) setSize(key string) error {
	return t.withConn(func(conn *grpc.ClientConn) error {
		status, err := pb.NewMaintenanceClient(conn).Status(t.ctx, &pb.StatusRequest{})
		t.set(key, float64(status.GetDbSize())/megabyte)
		return err
	})
}

func (t *trial) defragment() error {
	return t.withConn(func(conn *grpc.ClientConn) error {
		_, err := pb.NewMaintenanceClient(conn).Defragment(t.ctx, &pb.DefragmentRequest{})
		return err
	})
}

func largePutsScenario(name, rate string, full pace) scenario {
	return scenario{
		letter: name, title: "4 writers of 64 KiB values on a fresh member, " + rate,
		figures: []figure{
			{key: "rate", title: "puts per second", better: higher},
			{key: "p50", title: "put p50, ms", digits: 1},
			{key: "p99", title: "put p99, ms", digits: 1, target: belowEtcd("p99")},
			{key: "max", title: "longest put, ms", digits: 1},
			peakFigure,
		},
		play: func(t *trial) error {
			at := full
			at.requests = t.count(at.requests, 2)
			return t.measured(func() error {
				begin := time.Now()
				puts, err := logPuts(t, at, stalledValueBytes)
				t.set("rate", float64(len(puts))/time.Since(begin).Seconds())
				t.setLatencies(puts.latencies())
				return err
			})
		},
	}
}

func afterDefragScenario() scenario {
	return scenario{
		letter: "after-defrag", title: "puts in the 3 s after defragmenting 620 MB to 125 MB",
		figures: []figure{
			{key: "size", title: "database before, MB", better: neither},
			{key: "size after", title: "database after, MB", better: neither},
			{key: "seconds", title: "defragmentation, s", digits: 2},
			{key: "max during", title: "longest put during it, ms", digits: 1},
			{key: "p99", title: "put p99 after it, ms", digits: 1, target: belowEtcd("p99")},
			{key: "max", title: "longest put after it, ms", digits: 1},
			peakFigure, failedFigure,
		},
		play: playAfterDefrag,
	}
}

func playAfterDefrag(t *trial) error {
	keys := t.count(afterDefragKeys, 100)
	kept := keys / 5
	if err := loadBulk(t, keys); err != nil {
		return err
	}
	err := t.withConn(func(conn *grpc.ClientConn) error {
		kv := pb.NewKVClient(conn)
		deleted, err := kv.DeleteRange(t.ctx, &pb.DeleteRangeRequest{Key: bulkKey(kept), RangeEnd: []byte(bulkEnd)})
		if err != nil {
			return err
		}
		return compact(t.ctx, kv, deleted.Header.Revision)
	})
	if err := errors.Join(err, t.rest(settleTime), t.setSize("size")); err != nil {
		return err
	}
	return t.measured(func() error {
		puts, err := putProbe(t, afterDefragPace, "probe/", probeValueBytes)
		if err != nil {
			return err
		}
		begin := time.Now()
		err = t.defragment()
		end := time.Now()
		err = errors.Join(err, t.rest(afterDefragWindow))
		timings := puts.stop(t)
		t.set("seconds", end.Sub(begin).Seconds())
		t.set("max during", overlapping(timings, begin, end).quantile(1))
		t.setLatencies(within(timings, end, time.Now()))
		return errors.Join(err, t.setSize("size after"), countKeys(t, bulkPrefix, bulkEnd, kept))
	})
}

func downloadScenario() scenario {
	return scenario{
		letter: "snapshot-download", title: "download of a 465 MB snapshot",
		figures: []figure{
			{key: "size", title: "snapshot size, MB", better: neither},
			{key: "seconds", title: "download, s", digits: 2, target: belowEtcd("seconds")},
			{key: "cpu", title: "server CPU, s", digits: 2},
			peakFigure,
		},
		play: playDownload,
	}
}

func playDownload(t *trial) error {
	keys := t.count(downloadKeys, 100)
	if err := errors.Join(loadBulk(t, keys), t.rest(settleTime)); err != nil {
		return err
	}
	return t.withConn(func(conn *grpc.ClientConn) error {
		return t.measured(func() error {
			cpu := t.startCPU()
			begin := time.Now()
			stream, err := pb.NewMaintenanceClient(conn).Snapshot(t.ctx, &pb.SnapshotRequest{})
			if err != nil {
				return err
			}
			size, err := verifySnapshot(stream.Recv)
			if err != nil {
				return err
			}
			if size < keys*snapshotValueBytes {
				return fmt.Errorf("a snapshot of %d bytes cannot hold %d keys", size, keys)
			}
			t.set("seconds", time.Since(begin).Seconds())
			t.set("size", float64(size)/megabyte)
			used, err := cpu()
			t.set("cpu", used.Seconds())
			return err
		})
	})
}

// verifySnapshot reads a snapshot stream, whose last message is the SHA-256 of the others, and returns the size.
func verifySnapshot(receive func() (*pb.SnapshotResponse, error)) (int, error) {
	hash, size := sha256.New(), 0
	var last []byte
	for {
		r, err := receive()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return 0, err
		}
		hash.Write(last)
		size, last = size+len(last), r.Blob
	}
	if !bytes.Equal(hash.Sum(nil), last) {
		return 0, errors.New("the snapshot does not end with its SHA-256")
	}
	return size, nil
}
