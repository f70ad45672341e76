package security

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

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	loginClients = 64
	// loginSeconds is the length of the flood, and of the baseline before it.
	loginSeconds   = 7
	loginP99Target = 2
)

// LoginScenario measures puts during a flood of logins.
func LoginScenario() runner.Scenario {
	return runner.Scenario{
		Name: "auth-logins", Title: "400 puts/s while 64 clients log in continuously, at the default bcrypt cost",
		Headlines: []string{"during", "puts", "logins"},
		Figures: []report.Figure{
			{Key: "before", Title: "put p99 before, ms", Digits: 1},
			{Key: "during", Title: "put p99 during the logins, ms", Digits: 1},
			report.FactorFigure("during", "relative to before", loginP99Target),
			{Key: "puts", Title: "puts per second during the logins", Better: report.Higher},
			{Key: "logins", Title: "successful logins per second", Digits: 1, Better: report.Higher},
			{Key: "rejected", Title: "rejected logins per second"},
			{Key: runner.FailedKey, Title: "failed puts", Target: report.AtMost(runner.FailedKey, 0)},
		},
		Play: playLogins,
	}
}

func playLogins(t *runner.Trial) error {
	conn, err := t.Server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	auth := pb.NewAuthClient(conn)
	if err := addUsers(t.Ctx, auth); err != nil {
		return err
	}
	return actAs(t.Ctx, auth, userOne, func(ctx context.Context) error {
		writer := *t
		writer.Ctx = ctx
		puts, err := runner.PutProbe(&writer, runner.Steady, authPrefix, runner.ProbeValueBytes)
		if err != nil {
			return err
		}
		began, length := time.Now(), time.Duration(t.Count(loginSeconds, 1))*time.Second
		errRest := t.Sleep(length)
		flooded := time.Now()
		errFlood := floodLogins(t, length)
		timings := puts.Stop(t)
		t.Set("before", meter.Within(timings, began, flooded).Quantile(0.99))
		during := meter.Overlapping(timings, flooded, flooded.Add(length))
		t.Set("during", during.Quantile(0.99))
		t.Set("puts", float64(len(during))/length.Seconds())
		t.Set("during"+report.FactorSuffix, t.Values["during"]/t.Values["before"])
		return errors.Join(errRest, errFlood)
	})
}

// floodLogins starts logins for the given time and waits for their answers. A rejected client pauses briefly.
func floodLogins(t *runner.Trial, length time.Duration) error {
	var accepted, rejected atomic.Int64
	began := time.Now()
	client := func(ctx context.Context, conn *grpc.ClientConn, _ int) error {
		for time.Since(began) < length {
			switch _, err := logIn(ctx, pb.NewAuthClient(conn), userMany); {
			case err == nil:
				accepted.Add(1)
			case status.Code(err) == codes.Unavailable, strings.Contains(err.Error(), "too many requests"):
				rejected.Add(1)
				time.Sleep(rpc.RetryPause)
			default:
				return err
			}
		}
		return nil
	}
	err := rpc.Parallel(t.Ctx, t.Server, loginClients, loginClients, client)
	t.Set("logins", float64(accepted.Load())/time.Since(began).Seconds())
	t.Set("rejected", float64(rejected.Load())/length.Seconds())
	return err
}
