package transport

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"time"

	"troupe/actors"
)

// probeReply is the JSON body of a probe's response.
type probeReply struct {
	OK  bool
	Now time.Time
}

func serveProbe(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(probeReply{OK: true, Now: time.Now()}) // fails only if the caller has gone
}

func readProbeReply(resp *http.Response) (reply probeReply, _ error) {
	if err := json.NewDecoder(io.LimitReader(resp.Body, replyBytesMax)).Decode(&reply); err != nil || !reply.OK {
		return reply, fmt.Errorf("invalid probe response with status %d", resp.StatusCode)
	}
	return reply, nil
}

// runProbes measures the round-trip time and the clock difference while the peer is reachable. It does not report an
// unreachable peer, because the stream readers do that.
func (p *peer) runProbes() {
	for wait := redialInterval; actors.Pause(p.ctx, wait) == nil; {
		wait = redialInterval
		if _, reached := p.status.reached(); !reached {
			continue
		}
		wait = probeInterval
		if err := p.probe(); err != nil && p.ctx.Err() == nil {
			p.log.problem("probe").Err(err).Msg("prober detected unhealthy status")
		}
	}
}

func (p *peer) probe() error {
	ctx, cancel := context.WithTimeout(p.ctx, p.t.cfg.ReadTimeout)
	defer cancel()
	var start time.Time // connecting is not part of the round trip
	ctx = httptrace.WithClientTrace(ctx,
		&httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { start = time.Now() }})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.urls.current()+pathProbing, nil)
	if err != nil {
		return err
	}
	resp, err := p.t.probes.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	reply, err := readProbeReply(resp)
	if err != nil {
		return err
	}
	end := time.Now()
	p.metrics.roundTrip.Observe(end.Sub(start).Seconds())
	// The peer read its clock between start and end, so a slow response is not mistaken for a clock difference.
	if difference := max(start.Sub(reply.Now), reply.Now.Sub(end)); difference > clockDifferenceMax {
		p.log.problem("clock").Stringer("clock-drift", difference).Stringer("rtt", end.Sub(start)).
			Msg("prober found high clock drift")
	}
	return nil
}
