package top

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/load"
	"troupe/cmd/troupectl/internal/memberlist"
)

// page is the part of /debug/actors that top shows.
type page struct {
	Member struct {
		ID     string
		Leader bool
	}
	Health          health
	ClusterProblems []string `json:"cluster_problems"`
	Requests        requests
	Actors          []actor
}

// fetch returns the member with fresh data, from the first of its endpoints that is reachable.
func (v *viewer) fetch(ctx context.Context, old member) member {
	m := old.blank(stateUnreachable, memberlist.NoEndpoint)
	for i, endpoint := range old.entry.Endpoints {
		m = v.fetchAt(ctx, old, endpoint)
		if m.State != stateUnreachable {
			all := old.entry.Endpoints
			m.entry.Endpoints = append(all[i:len(all):len(all)], all[:i]...) // try this endpoint first next time
			break
		}
	}
	m.fetched = time.Now()
	return m
}

// fetchWithRates fetches twice if the member had no recent sample to compute rates from.
func (v *viewer) fetchWithRates(ctx context.Context, old member) member {
	m := v.fetch(ctx, old)
	if m.State != stateUp || m.Requests.Rate != nil {
		return m
	}
	_ = actors.Pause(ctx, intervalMin)
	return v.fetch(ctx, m)
}

func (v *viewer) fetchAt(ctx context.Context, old member, endpoint string) member {
	body, err := v.env.Get(ctx, endpoint, "/debug/actors?format=json&kind="+url.QueryEscape(v.kind))
	if refused, ok := errors.AsType[*cli.HTTPError](err); ok {
		if refused.Status == http.StatusNotFound && (old.State == stateEtcd || v.isEtcd(ctx, endpoint)) {
			return old.blank(stateEtcd, "etcd has no mailboxes")
		}
		return old.blank(stateHidden, err.Error())
	} else if err != nil {
		return old.blank(stateUnreachable, memberlist.Reason(err))
	}
	var p page
	if err := json.Unmarshal(body, &p); err != nil || p.Member.ID == "" {
		return old.blank(stateUnreachable, endpoint+" is not a member")
	}
	if old.ID != "" && p.Member.ID != old.ID {
		return old.blank(stateUnreachable, "another member, "+p.Member.ID+", answers at "+endpoint)
	}
	m := old.blank(stateUp, p.Health.Summary)
	m.Leader, m.Requests = p.Member.Leader, p.Requests
	m.health, m.clusterProblems, m.actors = p.Health, p.ClusterProblems, p.Actors
	if m.load, err = load.Fetch(ctx, v.env, endpoint); err != nil {
		m.loadError = memberlist.Reason(err)
	}
	return m
}

// isEtcd reports whether the endpoint is an etcd member. It uses /metrics to tell etcd from a troupe member whose debug
// pages are on another port.
func (v *viewer) isEtcd(ctx context.Context, endpoint string) bool {
	metrics, _ := v.env.Get(ctx, endpoint, "/metrics") // without metrics, the endpoint does not count as etcd
	return bytes.Contains(metrics, []byte("\netcd_server_version")) && !bytes.Contains(metrics, []byte("\ntroupe_version"))
}
