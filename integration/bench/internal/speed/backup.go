package speed

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	// BackupName selects RunBackup.
	BackupName = "backup"
	// BackupTitle describes it in the list.
	BackupTitle   = "puts to three members with and without --backup-url"
	backupRounds  = 4
	backupPuts    = 30_000
	backupClients = 100
	// backupTail is how long CPU is counted after the last put. It covers the default flush interval.
	backupTail = 4 * time.Second
	// backupTarget is the highest ratio of CPU per put and of p99 that archiving should cause.
	backupTarget = 1.1
)

// RunBackup measures what continuous backup costs. Unlike the scenarios, it compares troupe with itself.
func RunBackup(o runner.Options, at report.Section) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	rounds, samples := cmp.Or(o.Rounds, backupRounds), map[bool][]sample{}
	for round := range rounds {
		for _, archives := range []bool{round%2 == 1, round%2 == 0} {
			s, err := backupTrial(ctx, o, archives)
			if err != nil {
				return fmt.Errorf("round %d: %w", round+1, err)
			}
			samples[archives] = append(samples[archives], s)
			fmt.Fprintf(os.Stderr, "round %d backup=%-5t %9.0f ops/s  p50 %7.3f ms  p99 %8.3f ms  %7.1f us CPU/op\n",
				round+1, archives, s.rate, s.p50, s.p99, s.cpu)
		}
	}
	table, verdicts := backupTable(samples[true], samples[false])
	fmt.Print(table, "\n", verdicts)
	if o.Out != "" {
		return o.Publish(at, table)
	}
	return nil
}

// backupTable renders the medians and their ratios, and separately whether those meet the target.
func backupTable(with, without []sample) (table, verdicts string) {
	table = report.Conditions(len(with)) + "\n\n| figure | with backup | without | ratio |\n|---|---|---|---|\n"
	for _, c := range columns {
		_, on, _ := spread(with, c.value)
		_, off, _ := spread(without, c.value)
		digits := min(c.digits, 1)
		table += fmt.Sprintf("| %s | %s | %.*f | %.2f |\n", c.head, c.better.Show(on, off, digits), digits, off, on/off)
		if c.head == cpuColumn || c.head == p99Column {
			verdicts += fmt.Sprintf("%s at most %.2f: %s\n", c.head, backupTarget, report.MetWord(on/off <= backupTarget))
		}
	}
	return table, verdicts
}

// backupTrial runs the load on a fresh cluster. The clusters do not run side by side, because the flushes of one would
// fall into the load of the other.
func backupTrial(ctx context.Context, o runner.Options, archives bool) (sample, error) {
	dir, remove, err := meter.ScratchDir(ctx, o.Settle)
	if err != nil {
		return sample{}, err
	}
	defer remove()
	member := o.MemberOptions(filepath.Join(dir, "member"))
	if archives {
		key, err := age.GenerateX25519Identity()
		if err != nil {
			return sample{}, err
		}
		member.Args = append(member.Args,
			"--backup-url", filepath.Join(dir, "archive"), "--backup-encrypt-to", key.Recipient().String())
	}
	c, err := runner.StartCluster(member, clustertest.Of(3, harness.Troupe)...)
	if err != nil {
		return sample{}, err
	}
	defer c.Close()
	memory := c.WatchMemory()
	defer memory.Stop()
	defer c.Profile(o.Profiles, fmt.Sprint(BackupName, "-", archives))()
	ctx, cancel := context.WithTimeout(ctx, runner.TrialLimit)
	defer cancel()
	puts := max(int(backupPuts*o.Scale), backupClients)
	cpu := c.StartCPU()
	s, err := putDistinctValues(ctx, c, puts)
	if err != nil {
		return s, err
	}
	time.Sleep(backupTail)
	used, err := cpu()
	if err != nil {
		return s, err
	}
	s.cpu = float64(used.Microseconds()) / float64(puts)
	peak, err := memory.Peak()
	s.peak = peak.Anonymous
	s.mapped = peak.Mapped
	if err != nil || !archives {
		return s, err
	}
	return s, requireArchived(c, puts+1)
}

// putDistinctValues sends values that compress to half. etcd's benchmark tool repeats one value, which would cost the
// archive almost nothing.
func putDistinctValues(ctx context.Context, c runner.Cluster, puts int) (sample, error) {
	took, errs, begin := make(meter.Latencies, puts), make(chan error, len(c)), time.Now()
	for member, server := range c {
		first, end := member*puts/len(c), (member+1)*puts/len(c)
		put := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			var random [rpc.ValueBytes / 2]byte
			_, _ = rand.Read(random[:]) // never fails
			value, sent := hex.AppendEncode(nil, random[:]), time.Now()
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: value[:8], Value: value})
			took[first+i] = time.Since(sent)
			return err
		}
		go func() { errs <- rpc.Parallel(ctx, server, (backupClients+member)/len(c), end-first, put) }()
	}
	var err error
	for range c {
		err = cmp.Or(err, <-errs)
	}
	rate := float64(puts) / time.Since(begin).Seconds()
	slices.Sort(took)
	return sample{rate: rate, p50: took.Quantile(0.5), p99: took.Quantile(0.99)}, err
}

// requireArchived fails if the archive lacks the revision, because part of its cost would then be left out.
func requireArchived(c runner.Cluster, revision int) error {
	var archived float64
	for _, s := range c {
		metrics, err := rpc.Scrape(s.HTTPClient(), s.URL)
		if err != nil {
			return err
		}
		archived = max(archived, metrics["troupe_archive_revision"])
	}
	if int(archived) < revision {
		return fmt.Errorf("%v after the load, the archive is at revision %.0f of %d", backupTail, archived, revision)
	}
	return nil
}
