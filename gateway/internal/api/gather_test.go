package api

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/upstream"
	"troupe/gateway/internal/wire"
	"troupe/gateway/serving"
	"troupe/proto"
)

func TestReadWhole_LetsGoWhileItWaits(t *testing.T) {
	e := newTestServer(t)
	other := reserved(e.cfg.Admission, 768<<10)
	var mu sync.Mutex
	held, reads := 0, 0
	read := func() (*proto.Result, error) {
		mu.Lock()
		defer mu.Unlock()
		held++
		reads++
		return &proto.Result{Body: proto.Body{Pieces: [][]byte{make([]byte, 512<<10)}, Release: func() {
			mu.Lock()
			defer mu.Unlock()
			held--
		}}}, nil
	}
	type outcome struct {
		out *wire.Response
		err error
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	done := make(chan outcome, 1)
	go func() {
		out, err := e.readWhole(ctx, read)
		done <- outcome{out, err}
	}()
	for end := time.Now().Add(time.Minute); e.cfg.Admission.Stats().Waiting != 1; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the read does not wait")
		}
	}
	mu.Lock()
	if held != 0 || reads != 1 {
		t.Errorf("%d answers are held while it waits, read %d times", held, reads)
	}
	mu.Unlock()
	other.Release()
	got := <-done
	if got.err != nil {
		t.Fatal(got.err)
	}
	if e.cfg.Admission.Stats().ResponseBytes != 512<<10 || reads != 2 {
		t.Errorf("%+v, read %d times", e.cfg.Admission.Stats(), reads)
	}
	got.out.Reservation.Release()
	broken := errors.New("broken")
	fails := func() (*proto.Result, error) { return nil, broken }
	if _, err := e.readWhole(ctx, fails); !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
	if n := e.cfg.Admission.Stats(); n.ResponseBytes != 0 {
		t.Errorf("%+v", n)
	}
}

func newAdmission(t *testing.T, budget int64) *admission.Gateway {
	t.Helper()
	g, err := admission.Start(admission.Config{Bytes: budget, Registry: prometheus.NewRegistry()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Stop)
	return g
}

func reserved(g *admission.Gateway, bytes int) *admission.Reservation {
	reserver := g.Reserver(context.Background(), admission.Response)
	return reserver.Take(bytes)
}

type idleStore struct{ upstream.StoreInfo }

func (idleStore) AppliedTerm() proto.Term { return 1 }

func newTestServer(t *testing.T) *Server {
	return New(Config{Store: idleStore{}, Admission: newAdmission(t, 1<<20), State: serving.New(serving.Config{}),
		Recorder: telemetry.New(telemetry.Config{Registry: prometheus.NewRegistry()})})
}
