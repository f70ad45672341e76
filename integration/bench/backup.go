package main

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

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	backupName    = "backup"
	backupTitle   = "puts to three members with and without --backup-url"
	backupRounds  = 4
	backupPuts    = 30_000
	backupClients = 100
	// backupTail is how long CPU is counted after the last put. It covers the default flush interval.
	backupTail = 4 * time.Second
	// backupTarget is the highest ratio of CPU per put and of p99 that archiving should cause.
	backupTarget = 1.1
)

// runBackup measures what continuous backup costs. Unlike the scenarios, it compares troupe with itself.
func runBackup(o options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	rounds, samples := cmp.Or(o.rounds, backupRounds), map[bool][]sample{}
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
	if o.out != "" {
		return writeTable(o.out, o.place(), table)
	}
	return nil
}

// backupTable renders the medians and their ratios, and separately whether those meet the target.
func backupTable(with, without []sample) (table, verdicts string) {
	table = conditions(len(with)) + "\n\n| figure | with backup | without | ratio |\n|---|---|---|---|\n"
	for _, c := range columns {
		_, on, _ := spread(with, c.value)
		_, off, _ := spread(without, c.value)
		digits := min(c.digits, 1)
		table += fmt.Sprintf("| %s | %s | %.*f | %.2f |\n", c.head, c.better.show(on, off, digits), digits, off, on/off)
		if c.head == cpuColumn || c.head == p99Column {
			verdicts += fmt.Sprintf("%s at most %.2f: %s\n", c.head, backupTarget, metWord(on/off <= backupTarget))
		}
	}
	return table, verdicts
}

// backupTrial runs the load on a fresh cluster. The clusters do not run side by side, because the flushes of one would
// fall into the load of the other.
func backupTrial(ctx context.Context, o options, archives bool) (sample, error) {
	dir, remove, err := scratchDir(ctx, o.settle)
	if err != nil {
		return sample{}, err
	}
	defer remove()
	member := o.memberOptions(filepath.Join(dir, "member"))
	if archives {
		key, err := age.GenerateX25519Identity()
		if err != nil {
			return sample{}, err
		}
		member.Args = append(member.Args,
			"--backup-url", filepath.Join(dir, "archive"), "--backup-encrypt-to", key.Recipient().String())
	}
	c, err := startCluster(member, clustertest.Of(3, harness.Troupe)...)
	if err != nil {
		return sample{}, err
	}
	defer c.close()
	defer c.profile(o.profiles, fmt.Sprint(backupName, "-", archives))()
	ctx, cancel := context.WithTimeout(ctx, trialLimit)
	defer cancel()
	puts := max(int(backupPuts*o.scale), backupClients)
	cpu := c.startCPU()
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
	if s.peak, err = sumOver(c, peakMemory); err != nil || !archives {
		return s, err
	}
	return s, requireArchived(c, puts+1)
}

// putDistinctValues sends values that compress to half. etcd's benchmark tool repeats one value, which would cost the
// archive almost nothing.
func putDistinctValues(ctx context.Context, c cluster, puts int) (sample, error) {
	took, errs, begin := make(latencies, puts), make(chan error, len(c)), time.Now()
	for member, server := range c {
		first, end := member*puts/len(c), (member+1)*puts/len(c)
		put := func(ctx context.Context, conn *grpc.ClientConn, i int) error {
			var random [valueBytes / 2]byte
			_, _ = rand.Read(random[:]) // never fails
			value, sent := hex.AppendEncode(nil, random[:]), time.Now()
			_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: value[:8], Value: value})
			took[first+i] = time.Since(sent)
			return err
		}
		go func() { errs <- parallel(ctx, server, (backupClients+member)/len(c), end-first, put) }()
	}
	var err error
	for range c {
		err = cmp.Or(err, <-errs)
	}
	rate := float64(puts) / time.Since(begin).Seconds()
	slices.Sort(took)
	return sample{rate: rate, p50: took.quantile(0.5), p99: took.quantile(0.99)}, err
}

// requireArchived fails if the archive lacks the revision, because part of its cost would then be left out.
func requireArchived(c cluster, revision int) error {
	var archived float64
	for _, s := range c {
		metrics, err := scrape(s.HTTPClient(), s.URL)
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
