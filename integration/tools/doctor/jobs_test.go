//go:build slow

package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors/actorstest"
	"troupe/cmd/node"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// shownJob is a job on /debug/actors, with the condition of its actor.
type shownJob struct {
	Name       string
	AgeSeconds float64 `json:"age_seconds"`
	Stuck      bool
	condition  string
}

// awaitJob waits until /debug/actors shows that an actor's job has run for age, and that the member is healthy.
func (o operator) awaitJob(actor, name string, age time.Duration) (job shownJob) {
	o.t.Helper()
	harness.Eventually(o.t, clustertest.Timeout+age, "the page shows "+name, func() error {
		var page struct {
			Health struct{ Healthy bool }
			Actors []struct {
				Condition string
				Jobs      []shownJob
			}
		}
		_, text := o.at.Page(o.t, "/debug/actors?format=json&kind="+actor)
		must(o.t, json.Unmarshal([]byte(text), &page))
		for _, a := range page.Actors {
			for _, job = range a.Jobs {
				if job.condition = a.Condition; job.Name == name && job.AgeSeconds >= age.Seconds() && page.Health.Healthy {
					return nil
				}
			}
		}
		return fmt.Errorf("%+v", page)
	})
	return job
}

// findsStuckJob checks that the page, top and doctor name a stuck job, and that the member stays ready.
func (o operator) findsStuckJob(actor, name, advice string) {
	o.t.Helper()
	if job := o.awaitJob(actor, name, 30*time.Second); !job.Stuck || job.condition != "job stuck" {
		o.t.Errorf("the page shows %+v", job)
	}
	job := fmt.Sprintf("job %q of actor %s makes no progress; it has run for ", name, actor)
	f, _ := o.finds("jobs "+o.at.Name+": "+job, "--hash-timeout=0")
	contains(o.t, f.Fix, advice)
	o.apply(f)
	contains(o.t, o.succeeds("top", "--once").Stdout, "job stuck", actor+" ["+name+" ", "silent for ")
	for _, probe := range []string{"/livez", "/readyz", "/health"} {
		harness.Eventually(o.t, clustertest.Timeout, probe, func() error {
			if code, text := o.at.Page(o.t, probe); code != http.StatusOK {
				return fmt.Errorf("%d %s", code, text)
			}
			return nil
		})
	}
}

// skippingClock is the real clock, but for the time that a test skips. Timers ignore the skipped time.
type skippingClock struct{ skipped atomic.Int64 }

func (c *skippingClock) Now() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }

func (*skippingClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

// runInProcess runs a sole member until the test ends.
func runInProcess(t *testing.T, seams node.Seams) *clustertest.Member {
	c := newCluster(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
	m, cfg := c.Members[0], node.Default()
	urls, err := node.ParseURLs(m.URL + "," + m.PeerURL)
	must(t, err)
	cfg.Name, cfg.DataDir, cfg.InitialCluster = m.Name, m.Dir, c.InitialCluster()
	cfg.ListenClientURLs, cfg.AdvertiseClientURLs = urls[:1], urls[:1]
	cfg.ListenPeerURLs, cfg.AdvertisePeerURLs = urls[1:], urls[1:]
	ready, ended := make(chan struct{}), make(chan error, 1)
	seams.Log, seams.SharedProcess, seams.Ready = zerolog.Nop(), true, func() { close(ready) }
	ctx, stop := context.WithCancel(context.Background())
	go func() { ended <- node.Run(ctx, cfg, seams) }()
	select {
	case <-ready:
	case err := <-ended:
		stop()
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop()
		must(t, <-ended)
	})
	return m
}

func TestHungHash(t *testing.T) {
	harness.Slow(t)
	var clock skippingClock
	var hung atomic.Bool
	release := make(chan struct{})
	jobs := &actorstest.Launcher{Launch: func(job string, run func()) {
		go func() {
			if job == "hash" && hung.Load() {
				<-release
			}
			run()
		}()
	}}
	m := runInProcess(t, node.Seams{Clock: &clock, Dispatcher: jobs})
	resume := sync.OnceFunc(func() { close(release) })
	defer resume()
	o := operator{t: t, at: m}
	o.healthy("jobs")

	hung.Store(true)
	hashed, maintenance := make(chan error, 1), pb.NewMaintenanceClient(m.Conn(t))
	go func() {
		_, err := maintenance.Hash(t.Context(), &pb.HashRequest{})
		hashed <- err
	}()
	o.awaitJob("backend", "hash", 0)
	clock.skipped.Add(int64(time.Minute))
	o.findsStuckJob("backend", "hash", "--data-dir")
	resume()
	must(t, <-hashed)
	o.healthy("jobs")
}
