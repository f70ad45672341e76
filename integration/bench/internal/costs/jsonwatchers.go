package costs

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"

	"golang.org/x/sync/errgroup"

	"troupe/integration/bench/internal/pipeline"
)

// jsonWatchers is a number of HTTP clients, which all watch every key of a full pipeline of puts.
type jsonWatchers int

func (w jsonWatchers) run(t *trial) error {
	callers, err := pipeline.DialFull(t.Ctx, t.Server.Endpoint(), t.Server.TLS)
	if err != nil {
		return err
	}
	defer callers.Close()
	group, ctx := errgroup.WithContext(t.Ctx)
	for range w {
		created := make(chan struct{})
		group.Go(func() error { return countJSONEvents(ctx, t, created) })
		select {
		case <-created:
		case <-ctx.Done():
			return group.Wait()
		}
	}
	return t.measurePuts(ctx, callers, group)
}

// countJSONEvents watches until it has had an event for each put. It decodes none, to leave the CPU to the server.
func countJSONEvents(ctx context.Context, t *trial, created chan<- struct{}) error {
	encode := base64.StdEncoding.EncodeToString
	body := fmt.Sprintf(`{"create_request": {"key": %q, "range_end": %q}}`,
		encode([]byte(pipeline.FullPrefix)), encode([]byte(pipeline.FullEnd)))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, t.Server.HTTPURL()+"/v3/watch",
		strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	close(created) // the header comes with the confirmation
	lines := bufio.NewReaderSize(response.Body, 64<<10)
	for events := 0; events < t.units; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return fmt.Errorf("after %d of %d events: %w", events, t.units, err)
		}
		events += bytes.Count(line, []byte(`"mod_revision"`))
	}
	return nil
}
