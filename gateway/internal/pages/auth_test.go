package pages

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"troupe/authactor"
)

// anonymous is a Guard that knows no caller.
type anonymous struct{ Guard }

func (anonymous) Enabled() bool                             { return true }
func (anonymous) RequireRoot(context.Context, string) error { return authactor.ErrUserEmpty }

func TestRestrict_NewRoutesNeedRoot(t *testing.T) {
	p := &Pages{cfg: Config{Guard: anonymous{}}}
	for route, want := range map[string]int{"/": 401, "/new": 401, "/healthy": 401, "/debug/v3": 401, "/health": 200} {
		mux, response := http.NewServeMux(), httptest.NewRecorder()
		mux.HandleFunc(route, func(http.ResponseWriter, *http.Request) {})
		p.Restrict(mux).ServeHTTP(response, httptest.NewRequest(http.MethodGet, route, nil))
		if response.Code != want {
			t.Errorf("%s: %d, want %d", route, response.Code, want)
		}
	}
}
