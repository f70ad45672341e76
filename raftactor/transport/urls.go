package transport

import (
	"net/url"
	"slices"
	"sync"

	"troupe/proto/urltext"
)

// baseURLs returns the scheme and host of each URL that has both.
func baseURLs(texts []string) (bases []string) {
	for _, text := range texts {
		if u, err := urltext.Parse(text); err == nil && u.Scheme != "" && u.Host != "" {
			bases = append(bases, (&url.URL{Scheme: u.Scheme, Host: u.Host}).String())
		}
	}
	return bases
}

// rotation holds a peer's URLs. One URL is used until a request to it fails, and then the next.
type rotation struct {
	mu    sync.Mutex
	urls  []string
	index int
}

func (r *rotation) set(urls []string) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Equal(r.urls, urls) {
		return false
	}
	r.urls, r.index = urls, 0
	return true
}

func (r *rotation) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.urls
}

// current returns the URL in use, or "" if there is none.
func (r *rotation) current() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.urls) == 0 {
		return ""
	}
	return r.urls[r.index]
}

// failed selects the URL after base, unless another failed request has already moved on from base.
func (r *rotation) failed(base string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.urls) > 0 && r.urls[r.index] == base {
		r.index = (r.index + 1) % len(r.urls)
	}
}
