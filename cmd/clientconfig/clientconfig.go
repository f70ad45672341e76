// Package clientconfig configures clientv3 to avoid members that are starting, stopping or cut off from their quorum.
package clientconfig

import (
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	_ "google.golang.org/grpc/health" // registers client-side health checking
)

const serviceConfig = `{"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": ""}}`

// HealthChecked returns the configuration of a client that calls only endpoints whose gRPC health is SERVING.
//
// While no endpoint is, every call waits for its deadline, including Status and serializable reads. Use a plain
// configuration to inspect a member without a quorum.
func HealthChecked(endpoints ...string) clientv3.Config {
	reconnect := backoff.DefaultConfig // grows to two minutes, in which a rolling restart may reach every other member
	reconnect.BaseDelay, reconnect.MaxDelay = 100*time.Millisecond, 3*time.Second
	return clientv3.Config{
		Endpoints: endpoints,
		// Pings detect a member that the client itself cannot reach. grpc-go allows no shorter interval.
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
		DialOptions: []grpc.DialOption{
			// clientv3's resolver supplies a service config without health checks, which would override the default.
			grpc.WithDisableServiceConfig(),
			grpc.WithDefaultServiceConfig(serviceConfig),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: 20 * time.Second}),
		},
	}
}
