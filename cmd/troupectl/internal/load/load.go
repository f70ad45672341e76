// Package load reads from a member's page /debug/clients which clients cause its load. The commands top and doctor use
// it.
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

// Fetch returns the load report of the troupe member at endpoint. The report is nil if the member's release is too old
// to have one.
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
