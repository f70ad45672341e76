package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"troupe/storeactor"
)

// startReloader starts with a file that limits /a/ to 1000 bytes. It returns a function that replaces the file and
// reloads.
func startReloader(t *testing.T, log *strings.Builder) (*quotaReloader, func(text string)) {
	path := filepath.Join(t.TempDir(), "troupe.yaml")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("name: m\nleftover: 1\nquota-prefix-bytes: /a/=1kB\n")
	o, err := parse([]string{"--config-file", path}, nil)
	if err != nil {
		t.Fatal(err)
	}
	r := newQuotaReloader(o, zerolog.New(log))
	return r, func(text string) {
		write(text)
		r.reload()
	}
}

func TestQuotaReload_ChangesOnlyWhatAValidFileSays(t *testing.T) {
	const (
		head      = "name: m\nleftover: 1\n"
		unchanged = "unchanged"
		kept      = "keeping the previous ones"
	)
	for text, want := range map[string]struct{ quotas, log string }{
		head + "quota-prefix-bytes: /a/=1000\n":                           {unchanged, ""},
		head + "quota-prefix-bytes: [/a/=2kB, /b/=3]\n":                   {"[{/a/ 2000} {/b/ 3}]", "reloaded"},
		"\ufeffname: m\r\nquota-prefix-bytes: /b/=3\r\n":                  {"[{/b/ 3}]", "reloaded"},
		head + "quota-prefix-bytes: /a/=1kB\nquota-prefix-bytes: /b/=3\n": {"[{/b/ 3}]", "given twice"},
		head + "quota-prefix-bytes: /a/=1kB\nquota-prefix-byte: /b/=3\n":  {unchanged, "did you mean"},
		head:                              {"[]", "reloaded"},
		head + "quota-prefix-bytes: []\n": {"[]", "reloaded"},

		"":                                    {unchanged, kept},
		"# only a comment\n":                  {unchanged, kept},
		head + "quota-prefix-byte: /a/=1kB\n": {unchanged, kept},
		head + "limits: /a/=1kB\n":            {unchanged, kept},
		head + "quota-prefix-bytes:\n":        {unchanged, kept},
		head + "---\nquota-prefix-bytes: /a/=1kB\n":    {unchanged, kept},
		head + "quota-prefix-bytes: /a/=much\n":        {unchanged, kept},
		head + "quota-prefix-bytes: /a/=1,/a/=2\n":     {unchanged, kept},
		head + "quota-prefix-bytes: [/a/=1\n":          {unchanged, kept},
		head + "quota-prefix-bytes: /b/=1\nname: []\n": {unchanged, kept},
	} {
		var log strings.Builder
		r, reload := startReloader(t, &log)
		got := unchanged
		r.attach(func(quotas []storeactor.PrefixQuota) error {
			got = fmt.Sprint(quotas)
			return nil
		})
		reload(text)
		if got != want.quotas || !strings.Contains(log.String(), want.log) || want.log == "" && log.Len() > 0 {
			t.Errorf("%q: want %v, got %s and the log %s", text, want, got, &log)
		}
	}
}

func TestQuotaReload_ASignalDuringTheStartCounts(t *testing.T) {
	r, reload := startReloader(t, new(strings.Builder))
	reload("quota-prefix-bytes: /b/=3\n")
	var got []storeactor.PrefixQuota
	r.attach(func(quotas []storeactor.PrefixQuota) error {
		got = quotas
		return nil
	})
	if fmt.Sprint(got) != "[{/b/ 3}]" {
		t.Errorf("the store gets %v", got)
	}
}
