package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/harness"
)

// replay returns a receive function that yields the messages and then io.EOF.
func replay[T watchAnswer | *pb.SnapshotResponse](messages []T) func() (T, error) {
	return func() (next T, err error) {
		if len(messages) == 0 {
			return next, io.EOF
		}
		next, messages = messages[0], messages[1:]
		return next, nil
	}
}

func TestReceiveAll_AcceptsOnlyCompleteSequences(t *testing.T) {
	events := func(id, first, last int64, n int) watchAnswer {
		return watchAnswer{watchID: id, first: first, last: last, events: n, ordered: true}
	}
	for name, second := range map[string][]watchAnswer{
		"complete":      {{watchID: 1, created: true}, events(1, 5, 5, 1), events(1, 6, 7, 2)},
		"gap between":   {events(1, 5, 5, 1), events(1, 7, 7, 1)},
		"gap within":    {events(1, 5, 7, 2)},
		"duplicate":     {events(1, 5, 6, 2), events(1, 6, 7, 2)},
		"canceled":      {{watchID: 1, canceled: true}, events(1, 5, 7, 3)},
		"ended early":   {events(1, 5, 6, 2)},
		"another watch": {events(0, 5, 7, 3)},
	} {
		_, err := receiveAll(replay(append([]watchAnswer{events(0, 5, 7, 3)}, second...)), 2, 5, 7)
		if (err == nil) != (name == "complete") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLags_CountEachEventOfABatchFromItsOwnPut(t *testing.T) {
	puts := putLog{5: {at: time.Unix(1, 0)}, 6: {at: time.Unix(3, 0)}}
	got := puts.lags([]delivery{{at: time.Unix(4, 0), first: 5, last: 6}})
	if want := (latencies{time.Second, 3 * time.Second}); !slices.Equal(got, want) {
		t.Errorf("lags %v, want %v", got, want)
	}
}

func TestVerifySnapshot_DetectsAMissingChunk(t *testing.T) {
	sum := sha256.Sum256([]byte("abc"))
	stream := []*pb.SnapshotResponse{{Blob: []byte("ab")}, {Blob: []byte("c")}, {Blob: sum[:]}}
	if size, err := verifySnapshot(replay(stream)); size != 3 || err != nil {
		t.Errorf("complete stream: %d bytes, %v", size, err)
	}
	for i := range stream {
		if _, err := verifySnapshot(replay(slices.Concat(stream[:i], stream[i+1:]))); err == nil {
			t.Errorf("accepted a stream without chunk %d", i)
		}
	}
}

func TestRequireSpace_RefusesMoreThanIsFree(t *testing.T) {
	if err := requireSpace(t.TempDir(), 1); err != nil {
		t.Error(err)
	}
	if err := requireSpace(t.TempDir(), math.MaxInt64); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("got %v, want advice to set TMPDIR", err)
	}
}

func TestScenarioTable_DoesNotJudgeABaselineAsEtcd(t *testing.T) {
	p := plan{reference: harness.Baseline, scenarios: []scenario{watchLagScenario()}}
	table := p.table(&played{values: map[string]map[harness.Kind][]values{
		"watch-lag": {harness.Troupe: {{"p50": 1}}, harness.Baseline: {{"p50": 2}}},
	}})
	for _, want := range []string{"| troupe | baseline |", "| 1.0 | 2.0 | 0.50 | below etcd's |  |"} {
		if !strings.Contains(table, want) {
			t.Errorf("no %q in\n%s", want, table)
		}
	}
}

func TestPlay_InterruptStopsTheServerAndRemovesItsData(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var servers []*harness.Server
	s := scenario{troupeOnly: true, play: func(run *trial) error {
		servers = append(servers, run.server)
		interrupt()
		return run.rest(time.Minute)
	}}
	_, err := plan{scenarios: []scenario{s}, kinds: []harness.Kind{harness.Etcd, harness.Troupe}, rounds: 2}.play(ctx)
	if !errors.Is(err, context.Canceled) || len(servers) != 1 || servers[0].Kind != harness.Troupe {
		t.Fatalf("%d trials, %v; want one canceled trial of troupe", len(servers), err)
	}
	if _, err := os.Stat(servers[0].Dir); !errors.Is(err, os.ErrNotExist) || servers[0].Running() {
		t.Errorf("running: %v, data directory: %v", servers[0].Running(), err)
	}
}
