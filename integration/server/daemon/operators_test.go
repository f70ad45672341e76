//go:build slow

package daemon

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func awaitInFile(t *testing.T, path, text string) (content []byte) {
	t.Helper()
	harness.Eventually(t, time.Minute, path+" has "+text, func() (err error) {
		content, err = os.ReadFile(path)
		if err == nil && !bytes.Contains(content, []byte(text)) {
			return fmt.Errorf("it has %s", content)
		}
		return err
	})
	return content
}

func TestHangup_ReopensTheLogAndReloadsTLSFiles(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "SIGHUP kills etcd")
	for _, rotation := range []string{"--enable-log-rotation=false", "--enable-log-rotation=true"} {
		ca := testpki.NewCA("ca")
		path := filepath.Join(t.TempDir(), "log")
		s := harness.Start(t, harness.Options{CA: ca, Args: []string{"--log-outputs=stderr," + path, rotation}})
		awaitInFile(t, path, harness.ReadyMessage)
		succeed(t, os.Rename(path, path+".1"))
		succeed(t, s.Certs.SetLeaf(ca.Issue(testpki.Local("renewed"))))
		s.Signal(syscall.SIGHUP)
		before, _, _ := bytes.Cut(awaitInFile(t, path, "received SIGHUP"), []byte("received SIGHUP"))
		rotated := awaitInFile(t, path+".1", harness.ReadyMessage)
		if !bytes.Contains(append(rotated, before...), []byte("reloaded TLS file")) {
			t.Errorf("%s: the certificate was not reloaded by then", rotation)
		}
		harness.Serves(t, s)
	}
}

func TestHangup_KeepsALogThatCannotBeReopened(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "SIGHUP kills etcd")
	path := filepath.Join(t.TempDir(), "log")
	s := harness.Start(t, harness.Options{Args: []string{"--log-outputs=stderr," + path}})
	succeed(t, os.Rename(path, path+".1"))
	succeed(t, os.Mkdir(path, 0o700))
	s.Signal(syscall.SIGHUP)
	awaitInFile(t, path+".1", "failed to reopen")
	harness.Serves(t, s)
}

func TestUnaryCall_IsAnsweredWhileTheClientsSideIsOpen(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	conn := harness.Start(t, harness.Options{}).Conn(t)
	for i, size := range []int{1, 100 << 10} {
		call, err := conn.NewStream(harness.Context(t, time.Minute), &grpc.StreamDesc{ClientStreams: true},
			"/etcdserverpb.KV/Put")
		succeed(t, err)
		succeed(t, call.SendMsg(&pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)}))
		if i == 0 {
			_ = call.SendMsg(&pb.PutRequest{Key: []byte("ignored")}) // the call may have ended
		}
		var response pb.PutResponse
		succeed(t, call.RecvMsg(&response))
		if want := int64(i + 2); response.Header.Revision != want {
			t.Errorf("revision %d, want %d", response.Header.Revision, want)
		}
	}
}

func TestRetention_OutlastsKills(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd's retention begins anew at each start")
	const retention = 8 * time.Second
	s := harness.Start(t, harness.Options{Args: []string{"--auto-compaction-retention", retention.String()}})
	ctx := harness.Context(t, 3*time.Minute)
	began := time.Now()
	_, err := pb.NewKVClient(s.Conn(t)).Put(ctx, &pb.PutRequest{Key: []byte("k")})
	for err == nil {
		s.Kill(t)
		s.Start(t)
		time.Sleep(retention / 2) // the length of a run
		_, err = pb.NewKVClient(s.Conn(t)).Range(ctx, &pb.RangeRequest{Key: []byte("k"), Revision: 1})
	}
	if !errors.Is(err, rpctypes.ErrGRPCCompacted) || time.Since(began) < retention {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}
