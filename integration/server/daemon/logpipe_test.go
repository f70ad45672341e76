//go:build slow

package daemon

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"troupe/integration/harness"
)

func TestDaemon_OutlivesTheReaderOfItsLog(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd dies of SIGPIPE")
	binary, err := harness.BinaryPath(harness.Troupe)
	if err != nil {
		t.Fatal(err)
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	s, ctx := harness.New(t, harness.Options{}), harness.Context(t, time.Minute)
	cmd := exec.CommandContext(ctx, binary, append(s.Flags(), "--log-outputs=stdout,stderr")...)
	cmd.Stdout, cmd.Stderr = writer, writer
	if err := errors.Join(reader.Close(), cmd.Start(), writer.Close()); err != nil {
		t.Fatal(err)
	}
	kv, served := pb.NewKVClient(s.Conn(t)), make(chan error, 1)
	go func() {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("k")}, grpc.WaitForReady(true))
		served <- errors.Join(err, cmd.Process.Signal(syscall.SIGTERM))
	}()
	if err := cmd.Wait(); err != nil {
		t.Fatalf("the member ended with %v", err)
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
}
