package rpc

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/meter"
)

// PutLog holds the timing of each put by its revision.
type PutLog map[int64]meter.Timing

// Latencies returns how long the puts took.
func (p PutLog) Latencies() meter.Latencies {
	var all meter.Latencies
	for _, put := range p {
		all = append(all, put.Took)
	}
	slices.Sort(all)
	return all
}

// Lags returns, for each delivered event, the time since its put was sent.
func (p PutLog) Lags(deliveries []Delivery) meter.Latencies {
	var all meter.Latencies
	for _, d := range deliveries {
		for revision := d.first; revision <= d.last; revision++ {
			all = append(all, d.At.Sub(p[revision].At))
		}
	}
	slices.Sort(all)
	return all
}

// Delivery is one watch response: when it arrived, and the revisions of its events.
type Delivery struct {
	At          time.Time
	first, last int64
}

// ReceiveAll reads a stream until each of its watches has one event for every revision from first to last.
func ReceiveAll(receive func() (WatchAnswer, error), watches int, first, last int64) ([]Delivery, error) {
	var all []Delivery
	seen := map[int64]int64{}
	for watches > 0 {
		a, err := receive()
		next := first + seen[a.watchID]
		switch {
		case err != nil:
			return nil, err
		case a.Canceled:
			return nil, fmt.Errorf("watch %d was canceled before revision %d", a.watchID, next)
		case a.events == 0:
			continue
		case !a.ordered || a.first != next || a.Last != next+int64(a.events)-1 || a.Last > last:
			return nil, fmt.Errorf("expected revision %d, received %+v", next, a)
		}
		all = append(all, Delivery{time.Now(), a.first, a.Last})
		seen[a.watchID] += int64(a.events)
		if a.Last == last {
			watches--
		}
	}
	return all, nil
}

// VerifySnapshot reads a snapshot stream, whose last message is the SHA-256 of the others, and returns the size.
func VerifySnapshot(receive func() (*pb.SnapshotResponse, error)) (int, error) {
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
