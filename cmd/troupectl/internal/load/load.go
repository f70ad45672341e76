// Package load reads who is loading a member from /debug/clients, for top and doctor.
package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/loadreport"
)

// Fetch asks a troupe member. The report is nil if its release has none.
func Fetch(ctx context.Context, e *cli.Env, endpoint string) (*loadreport.Report, error) {
	body, err := e.Get(ctx, endpoint, "/debug/clients?format=json&only=load")
	if refused, ok := errors.AsType[*cli.HTTPError](err); ok && refused.Status == http.StatusNotFound {
		return nil, errors.New("/debug/clients is not on this port; name the member's --debug-listen-urls in " +
			"doctor's --debug-endpoints, or top's --endpoints")
	} else if err != nil {
		return nil, err
	}
	var page struct{ Load *loadreport.Report }
	if err := json.Unmarshal(body, &page); err != nil {
		return nil, fmt.Errorf("/debug/clients: %w", err)
	}
	return page.Load, nil
}
