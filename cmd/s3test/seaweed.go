package s3test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"troupe/cmd/internal/condatest"
)

const (
	// seaweedVersion checks If-None-Match atomically, which 4.09 does not.
	seaweedVersion      = "4.18"
	seaweedStartTimeout = 2 * time.Minute
)

// StartSeaweed runs SeaweedFS with an empty bucket until the test ends. freeAddress reserves a loopback address, as
// harness.FreeAddress does. The program is $TROUPE_TEST_WEED, or is installed into the user's cache directory with
// micromamba; without either the test skips. The start takes 16 s, mostly idle, so call it from a parallel test.
func StartSeaweed(t testing.TB, freeAddress func(testing.TB) string) Bucket {
	t.Helper()
	weed, err := findWeed()
	if errors.Is(err, exec.ErrNotFound) {
		t.Skipf("needs micromamba, or SeaweedFS in TROUPE_TEST_WEED: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	identities := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, AccessKey, SecretKey)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{
		"-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-filer", "-s3", "-s3.config=s3.json",
		"-master.telemetry=false", "-master.peers=none", "-s3.port.iceberg=0", "-s3.iam=false",
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=16MiB",
	}
	var address string
	for _, service := range []string{"master", "volume", "filer", "s3"} {
		address = freeAddress(t)
		_, port, _ := strings.Cut(address, ":")
		_, grpcPort, _ := strings.Cut(freeAddress(t), ":")
		args = append(args, "-"+service+".port="+port, "-"+service+".port.grpc="+grpcPort)
		// No flag moves these sockets.
		t.Cleanup(func() { _ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%s.sock", service, grpcPort)) })
	}
	running, stop := context.WithTimeout(runWeed(t, weed, dir, args), seaweedStartTimeout)
	defer stop()
	if err := makeBucket(running, address); err != nil {
		t.Fatalf("starting SeaweedFS: %v", err)
	}
	return Bucket{Endpoint: "http://" + address}
}

// runWeed starts the server, and returns a context that ends when it exits.
func runWeed(t testing.TB, weed, dir string, args []string) context.Context {
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(weed, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = dir, log, log, dieWithParent()
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1"}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	running, exited := context.WithCancelCause(context.Background())
	go func() { exited(errors.Join(errors.New("the server exited"), cmd.Wait())) }()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		<-running.Done()
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("the end of SeaweedFS's log:\n%s", text[max(0, len(text)-4096):])
		}
	})
	return running
}

// makeBucket waits until the server has made the bucket and stores objects. The first write creates a volume, after
// which this version holds back writes until it is 15 s old; the second waits that out.
func makeBucket(ctx context.Context, address string) error {
	transport, err := minio.DefaultTransport(false)
	if err != nil {
		return err
	}
	transport.Proxy = nil
	defer transport.CloseIdleConnections()
	client, err := minio.New(address, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1", Transport: transport, MaxRetries: 1,
	})
	if err != nil {
		return err
	}
	put := func() error {
		_, err := client.PutObject(ctx, BucketName, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		return err
	}
	for _, step := range []func() error{
		func() error { return client.MakeBucket(ctx, BucketName, minio.MakeBucketOptions{}) },
		put, put,
		func() error { return client.RemoveObject(ctx, BucketName, "ready", minio.RemoveObjectOptions{}) },
	} {
		for err := step(); err != nil && minio.ToErrorResponse(err).Code != minio.BucketAlreadyOwnedByYou; err = step() {
			select {
			case <-ctx.Done():
				return errors.Join(context.Cause(ctx), err)
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	return nil
}

func findWeed() (string, error) {
	if weed := os.Getenv("TROUPE_TEST_WEED"); weed != "" {
		return filepath.Abs(weed)
	}
	return condatest.Install(context.Background(), "troupe-seaweedfs-"+seaweedVersion, "seaweedfs="+seaweedVersion, "weed")
}
