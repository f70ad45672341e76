package speed

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/harness"
)

// FloorFlag makes the program serve pipeline.Floor.
const FloorFlag = "-floor"

// ServeFloor prints its gRPC and metrics addresses, and serves until it is killed. Without files it uses no TLS.
func ServeFloor(cert, key, trusted string) error {
	var options []grpc.ServerOption
	if cert != "" {
		pair, pairErr := tls.LoadX509KeyPair(cert, key)
		authority, err := os.ReadFile(trusted)
		if err := errors.Join(pairErr, err); err != nil {
			return err
		}
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(authority)
		options = append(options, grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{pair},
			ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert})))
	}
	calls, callsErr := net.Listen("tcp", "127.0.0.1:0")
	metrics, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(callsErr, err); err != nil {
		return err
	}
	server := grpc.NewServer(options...)
	pb.RegisterKVServer(server, pipeline.Floor{})
	fmt.Println(calls.Addr(), metrics.Addr())
	go func() { _ = http.Serve(metrics, promhttp.Handler()) }() // the scraper reports a failure
	return server.Serve(calls)
}

// startFloor starts the floor with the certificates that a member would get.
func startFloor(ctx context.Context, options harness.Options) (*pipelineTarget, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	member, err := harness.NewServer(options)
	if err != nil {
		return nil, err
	}
	defer member.Close()
	args := []string{self, FloorFlag, member.Certs.Cert, member.Certs.Key, member.Certs.CA}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	t := &pipelineTarget{tls: member.TLS, http: http.DefaultClient, pids: []int{cmd.Process.Pid}, stop: func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}}
	if _, err := fmt.Fscan(bufio.NewReader(out), &t.endpoint, &t.url); err != nil {
		t.stop()
		return nil, err
	}
	t.url = "http://" + t.url
	return t, nil
}
