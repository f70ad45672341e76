package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/harness"
)

const (
	// FailedKey is the figure that every scenario has: requests of the probes that failed.
	FailedKey = "failed"
	// PeakKey is the figure that Trial.Measured records.
	PeakKey = "peak"
)

// Figures that several scenarios show.
var (
	PeakFigure       = report.Figure{Key: PeakKey, Title: "peak anonymous memory, MiB"}
	PeakMappedFigure = MappedFigure(PeakKey)
	FailedFigure     = report.Figure{Key: FailedKey, Title: "requests that failed meanwhile",
		Target: report.AtMost(FailedKey, 0)}
)

// MappedFigure shows the mapped pages that Trial.SetMemory records beside the anonymous memory. They are not judged.
func MappedFigure(key string) report.Figure {
	return report.Figure{Key: key + " mapped", Title: "mapped pages beside it, MiB", Better: report.Neither, Beside: key}
}

// Trial is one run of a scenario on one server with fresh data.
type Trial struct {
	Ctx    context.Context
	Server *harness.Server
	Scale  float64
	Values report.Values
	// Profiles is where CPU profiles of the measured part go; empty: none are taken.
	Profiles string
}

// Set records a figure.
func (t *Trial) Set(key string, value float64) { t.Values[key] = value }

// SetMemory records the anonymous memory under the key, and the mapped pages for its MappedFigure.
func (t *Trial) SetMemory(key string, m meter.Memory) {
	t.Set(key, m.Anonymous)
	t.Set(MappedFigure(key).Key, m.Mapped)
}

// Count scales a number of things, and gives at least the floor: below it the situation would not arise.
func (t *Trial) Count(full, floor int) int { return max(int(float64(full)*t.Scale), min(full, floor)) }

// Note tells the person at the terminal how far the trial is.
func (t *Trial) Note(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "    %-6s %s\n", t.Server.Kind, fmt.Sprintf(format, args...))
}

// Sleep waits for a while in which the probes go on.
func (t *Trial) Sleep(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-t.Ctx.Done():
		return context.Cause(t.Ctx)
	}
}

// StartCPU returns a function that tells how much CPU time the server has used since this call.
func (t *Trial) StartCPU() func() (time.Duration, error) { return Cluster{t.Server}.StartCPU() }

// Measured runs work, with profiles if they are wanted, and records the server's peak memory during it.
func (t *Trial) Measured(work func() error) error {
	memory := meter.WatchMemory(t.Server.Pid())
	defer memory.Stop()
	defer t.Profile("load")()
	if err := work(); err != nil {
		return err
	}
	peak, err := memory.Peak()
	t.SetMemory(PeakKey, peak)
	return err
}

// WithConn calls work with a new connection to the server.
func (t *Trial) WithConn(work func(conn *grpc.ClientConn) error) error {
	conn, err := t.Server.Dial()
	if err != nil {
		return err
	}
	return errors.Join(work(conn), conn.Close())
}

// SetSize records the database size in MB.
func (t *Trial) SetSize(key string) error {
	return t.WithConn(func(conn *grpc.ClientConn) error {
		status, err := pb.NewMaintenanceClient(conn).Status(t.Ctx, &pb.StatusRequest{})
		t.Set(key, float64(status.GetDbSize())/meter.Megabyte)
		return err
	})
}

// Defragment defragments the server's database.
func (t *Trial) Defragment() error {
	return t.WithConn(func(conn *grpc.ClientConn) error {
		_, err := pb.NewMaintenanceClient(conn).Defragment(t.Ctx, &pb.DefragmentRequest{})
		return err
	})
}

// Revision gives the server's current revision.
func Revision(t *Trial) (int64, error) {
	conn, err := t.Server.Dial()
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	r, err := pb.NewKVClient(conn).Range(t.Ctx, &pb.RangeRequest{Key: []byte("revision")})
	if err != nil {
		return 0, err
	}
	return r.Header.Revision, nil
}

// CountKeys checks with a linearizable read that all keys of a range are there.
func CountKeys(t *Trial, first, end string, keys int) error {
	conn, err := t.Server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := pb.NewKVClient(conn).Range(t.Ctx, &pb.RangeRequest{
		Key: []byte(first), RangeEnd: []byte(end), CountOnly: true,
	})
	if err == nil && r.Count != int64(keys) {
		err = fmt.Errorf("%d keys, want %d", r.Count, keys)
	}
	return err
}

// StopServer sends the server a signal and waits for it to exit.
func StopServer(t *Trial, signal syscall.Signal) error {
	t.Server.Signal(signal)
	select {
	case <-t.Server.Exited():
		return nil
	case <-t.Ctx.Done():
		return fmt.Errorf("stop the server: %w", context.Cause(t.Ctx))
	}
}

// WorkBehind is how long a server's CPU is counted after the last answer: what was put is written to the database file
// a little later, and must neither be left out nor run beside the other server's piece.
const WorkBehind = 600 * time.Millisecond
