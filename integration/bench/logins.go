package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	loginClients = 64
	// loginSeconds is the length of the flood, and of the baseline before it.
	loginSeconds   = 7
	loginP99Target = 2
)

func loginScenario() scenario {
	return scenario{
		letter: "auth-logins", title: "400 puts/s while 64 clients log in continuously, at the default bcrypt cost",
		figures: []figure{
			{key: "before", title: "put p99 before, ms", digits: 1},
			{key: "during", title: "put p99 during the logins, ms", digits: 1},
			factorFigure("during", "relative to before", loginP99Target),
			{key: "logins", title: "successful logins per second", digits: 1, better: higher},
			{key: "rejected", title: "rejected logins per second"},
			{key: failedKey, title: "failed puts", target: atMost(failedKey, 0)},
		},
		play: playLogins,
	}
}

func playLogins(t *trial) error {
	conn, err := t.server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	auth := pb.NewAuthClient(conn)
	if err := addUsers(t.ctx, auth); err != nil {
		return err
	}
	return actAs(t.ctx, auth, userOne, func(ctx context.Context) error {
		writer := *t
		writer.ctx = ctx
		puts, err := putProbe(&writer, steady, authPrefix, probeValueBytes)
		if err != nil {
			return err
		}
		began, length := time.Now(), time.Duration(t.count(loginSeconds, 1))*time.Second
		errRest := t.rest(length)
		flooded := time.Now()
		errFlood := floodLogins(t, length)
		timings := puts.stop(t)
		t.set("before", within(timings, began, flooded).quantile(0.99))
		t.set("during", overlapping(timings, flooded, flooded.Add(length)).quantile(0.99))
		t.set("during"+factorSuffix, t.values["during"]/t.values["before"])
		return errors.Join(errRest, errFlood)
	})
}

// floodLogins starts logins for the given time and waits for their answers. A rejected client pauses briefly.
func floodLogins(t *trial, length time.Duration) error {
	var accepted, rejected atomic.Int64
	began := time.Now()
	client := func(ctx context.Context, conn *grpc.ClientConn, _ int) error {
		for time.Since(began) < length {
			switch _, err := logIn(ctx, pb.NewAuthClient(conn), userMany); {
			case err == nil:
				accepted.Add(1)
			case status.Code(err) == codes.Unavailable, strings.Contains(err.Error(), "too many requests"):
				rejected.Add(1)
				time.Sleep(loadRetry)
			default:
				return err
			}
		}
		return nil
	}
	err := parallel(t.ctx, t.server, loginClients, loginClients, client)
	t.set("logins", float64(accepted.Load())/time.Since(began).Seconds())
	t.set("rejected", float64(rejected.Load())/length.Seconds())
	return err
}
