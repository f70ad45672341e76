// Package load reads who is loading a member from /debug/clients, for top and doctor.
package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"troupe/cmd/troupectl/internal/cli"
)

// Report is the load of the last seconds. Each list has the heaviest rows, heaviest first.
type Report struct {
	Total       Rates `json:"total"`
	Clients     []Row `json:"clients"`
	Connections []Row `json:"connections"`
	Prefixes    []Row `json:"prefixes"`
}

// Row is the load of a client, a connection or a key prefix.
type Row struct {
	Name string `json:"name"`
	// Client and Member are those of a connection. Member is for the caller to fill in.
	Client string `json:"client,omitempty"`
	Member string `json:"member,omitempty"`
	// Mostly is the prefix that has over half of the weight or, in the row of a prefix, the client.
	Mostly string `json:"mostly,omitempty"`
	Rates
}

// Rates are per second. Weight combines the calls, bytes and keys.
type Rates struct {
	Weight        float64 `json:"weight_per_second"`
	Calls         float64 `json:"calls_per_second"`
	ReceivedBytes float64 `json:"received_bytes_per_second"`
	SentBytes     float64 `json:"sent_bytes_per_second"`
	ScannedKeys   float64 `json:"scanned_keys_per_second"`
	WaitedSeconds float64 `json:"waited_seconds_per_second"`
}

// Add adds the rates of another member.
func (r *Rates) Add(more Rates) {
	r.Weight += more.Weight
	r.Calls += more.Calls
	r.ReceivedBytes += more.ReceivedBytes
	r.SentBytes += more.SentBytes
	r.ScannedKeys += more.ScannedKeys
	r.WaitedSeconds += more.WaitedSeconds
}

// WaitPerCall returns the mean seconds that a call waited for others.
func (r Rates) WaitPerCall() float64 {
	if r.Calls <= 0 {
		return 0
	}
	return r.WaitedSeconds / r.Calls
}

// Percent returns a part's share of the total weight.
func (r *Report) Percent(part Rates) float64 { return min(100*part.Weight/max(r.Total.Weight, 1), 100) }

// Fetch asks a member. The report is nil if the endpoint has none: it is etcd or an older troupe, or its debug pages
// are on another port.
func Fetch(ctx context.Context, e *cli.Env, endpoint string) (*Report, error) {
	body, err := e.Get(ctx, endpoint, "/debug/clients?format=json&only=load")
	if refused, ok := errors.AsType[*cli.HTTPError](err); ok && refused.Status == http.StatusNotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var page struct{ Load *Report }
	if err := json.Unmarshal(body, &page); err != nil {
		return nil, fmt.Errorf("/debug/clients: %w", err)
	}
	return page.Load, nil
}
