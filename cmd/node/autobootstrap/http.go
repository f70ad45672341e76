package autobootstrap

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"troupe/proto/urltext"
)

// Path is the HTTP path on the peer port to which a Question is posted. Only members that run with
// --initial-cluster-state=auto serve it.
const Path = "/troupe/formation"

const (
	// bodyBytesMax limits the size of a Question and of a Response. errorBytesMax limits how much of the body of an HTTP
	// error is quoted in the returned error.
	bodyBytesMax  = 256 << 10
	errorBytesMax = 256
)

// ErrNotAuto is the error of a request to a peer that does not serve Path. Such a peer runs etcd, or troupe with
// another --initial-cluster-state. In both cases the peer has data, because it would not serve its peer port otherwise.
var ErrNotAuto = errors.New("it runs without --initial-cluster-state=auto")

// Handler returns the HTTP handler for Path. The handler calls answer for each Question, and sends the result as JSON.
func Handler(answer func(context.Context, Question) (*Response, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		var q Question
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, bodyBytesMax)).Decode(&q); err != nil {
			http.Error(w, "invalid request body: "+err.Error(), http.StatusBadRequest)
			return
		}
		a, err := answer(r.Context(), q)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(a) // fails only if the caller has left
	}
}

// AskAll sends a question to all URLs at once, and returns the replies in the order of urls.
func AskAll(ctx context.Context, client *http.Client, urls []string, q Question, timeout time.Duration) []Reply {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	replies := make([]Reply, len(urls))
	var asking sync.WaitGroup
	for i, peerURL := range urls {
		asking.Go(func() {
			response, err := ask(ctx, client, peerURL, q)
			replies[i] = Reply{peerURL, response, err}
		})
	}
	asking.Wait()
	return replies
}

func ask(ctx context.Context, client *http.Client, peerURL string, q Question) (*Response, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, urltext.Plain(peerURL)+Path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Close = true // a pooled connection could lead to the process that had the URL before
	response, err := client.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok && ctx.Err() != nil {
		return nil, fmt.Errorf("no answer from %s in time", peerURL)
	} else if ok {
		return nil, fmt.Errorf("no answer from %s: %w", peerURL, failed.Err)
	}
	defer func() { _ = response.Body.Close() }()
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return nil, ErrNotAuto
	default:
		text, _ := io.ReadAll(io.LimitReader(response.Body, errorBytesMax)) // the status is the error to report
		return nil, fmt.Errorf("%s answers with status %d: %q", peerURL, response.StatusCode,
			strings.TrimSpace(string(text)))
	}
	var a Response
	if err := json.NewDecoder(io.LimitReader(response.Body, bodyBytesMax)).Decode(&a); err != nil {
		return nil, fmt.Errorf("invalid answer from %s: %w", peerURL, err)
	}
	if a.ID == 0 {
		return nil, fmt.Errorf("invalid answer from %s: it has no member ID", peerURL)
	}
	return &a, nil
}
