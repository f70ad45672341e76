package pages

import (
	"encoding/json"
	"expvar"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
)

// serveVars serves /debug/vars like package expvar, but hides the passwords in the command line.
func serveVars(w http.ResponseWriter, _ *http.Request) {
	var fields []string
	expvar.Do(func(v expvar.KeyValue) {
		value := []byte(v.Value.String())
		if v.Key == "cmdline" {
			value, _ = json.Marshal(redactArgs(os.Args)) // strings always encode
		}
		fields = append(fields, fmt.Sprintf("%q: %s", v.Key, value))
	})
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = fmt.Fprintf(w, "{\n%s\n}\n", strings.Join(fields, ",\n"))
}

// serveCmdline is pprof.Cmdline without passwords.
func serveCmdline(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = fmt.Fprint(w, strings.Join(redactArgs(os.Args), "\x00"))
}

// redactArgs hides the values of password flags, and of user flags, which accept name:password.
func redactArgs(args []string) []string {
	const hidden = "[redacted]"
	out := slices.Clone(args)
	for i := range out {
		name, _, inline := strings.Cut(out[i], "=")
		switch secret := strings.HasSuffix(name, "-password") || strings.HasSuffix(name, "-user"); {
		case !secret || name[0] != '-':
		case inline:
			out[i] = name + "=" + hidden
		case i+1 < len(out):
			out[i+1] = hidden
		}
	}
	return out
}
