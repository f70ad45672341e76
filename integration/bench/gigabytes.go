package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	// bulkRecordBytes is what a value of loadBulk takes in the database.
	bulkRecordBytes = 10_400
	// One in rewriteShare of the records is a second version of a random key, which gives the compaction work.
	rewriteShare = 10
)

// gigabytesSteps run in this order, on a database of so many records.
var gigabytesSteps = []struct {
	name string
	run  func(t *trial, records int) error
}{{"load", loadRecords}, {"compact", compactAll}, {"hash", hashAll}, {"restart", startAndCount}}

func gigabytesHeadlines() []string {
	keys := []string{"small anonymous", "large anonymous"}
	for _, step := range gigabytesSteps {
		keys = append(keys, "small "+step.name, "large "+step.name)
	}
	return keys
}

func (o capacityOptions) gigabytesScenario() scenario {
	s := scenario{
		letter: gigabytesName, title: fmt.Sprintf("one member with %g GB and with %g GB", o.smallGB, o.largeGB),
		limit: o.limit, play: o.playGigabytes,
	}
	for _, size := range []string{"small", "large"} {
		s.figures = append(s.figures,
			figure{key: size, title: size + " database, MB", better: neither},
			figure{key: size + " anonymous", title: size + " database, peak anonymous memory, MB"})
		for _, step := range gigabytesSteps {
			key := size + " " + step.name
			s.figures = append(s.figures, figure{key: key, title: size + " database, " + step.name + ", s per GB", digits: 2})
		}
	}
	for _, step := range gigabytesSteps {
		s.figures = append(s.figures, factorFigure(step.name, step.name+" per GB, large relative to small", scaleTarget))
	}
	return s
}

func (o capacityOptions) playGigabytes(t *trial) error {
	needed := max(o.smallGB, o.largeGB)*gigabyte*t.scale + retainedWAL*min(t.scale, 1) + diskReserve
	if err := requireSpace(filepath.Dir(t.server.Dir), needed); err != nil {
		return err
	}
	defer t.guardSpace()()
	t.server.SetArgs(o.serverArgs(t)...)
	if err := measureDatabase(t, "small", o.smallGB); err != nil {
		return errors.Join(context.Cause(t.ctx), err)
	}
	if err := measureDatabase(t, "large", o.largeGB); err != nil {
		return errors.Join(context.Cause(t.ctx), err)
	}
	for _, step := range gigabytesSteps {
		t.set(step.name+factorSuffix, t.values["large "+step.name]/t.values["small "+step.name])
	}
	return nil
}

// measureDatabase runs every step on an empty server.
func measureDatabase(t *trial, size string, gigabytes float64) error {
	if err := stopServer(t, syscall.SIGKILL); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(t.server.Dir), t.server.Run()); err != nil {
		return err
	}
	records := t.count(int(gigabytes*gigabyte/bulkRecordBytes), 1000)
	for _, step := range gigabytesSteps {
		name, finish := size+" "+step.name, func() {}
		if step.name == restartPhase {
			if err := errors.Join(stopCleanly(t), t.server.Launch()); err != nil {
				return err
			}
		} else {
			finish = t.profile(size + "-" + step.name)
		}
		begin, peak := time.Now(), cluster{t.server}.watchMemory()
		err := step.run(t, records)
		seconds, anonymous := time.Since(begin).Seconds(), peak()
		finish()
		if err := errors.Join(err, t.setSize(size)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		t.set(name, seconds/(float64(records)*bulkRecordBytes/gigabyte))
		t.set(size+" anonymous", max(t.values[size+" anonymous"], anonymous))
		t.note("%s: %.0f MB in %.1f s, %.2f s per GB, anonymous %.0f MB",
			name, t.values[size], seconds, t.values[name], anonymous)
	}
	return nil
}

func distinctKeys(records int) int { return records - records/rewriteShare }

func loadRecords(t *trial, records int) error {
	keys := distinctKeys(records)
	if err := loadBulk(t, keys); err != nil {
		return err
	}
	order := rand.New(rand.NewPCG(1, 1)).Perm(keys)
	key := func(i int) string { return string(bulkKey(order[i])) }
	return loadKeys(t, records-keys, key, randomValue(snapshotValueBytes), nil)
}

func compactAll(t *trial, _ int) error {
	current, err := revision(t)
	if err != nil {
		return err
	}
	return t.withConn(func(conn *grpc.ClientConn) error {
		// A hash at the revision of the last compaction would be answered from memory.
		return compact(t.ctx, pb.NewKVClient(conn), current-1)
	})
}

func hashAll(t *trial, _ int) error {
	_, err := hashAt(t.ctx, t.server, 0)
	return err
}

func startAndCount(t *trial, records int) error {
	return errors.Join(awaitReady(t.ctx, t.server), countKeys(t, bulkPrefix, bulkEnd, distinctKeys(records)))
}
