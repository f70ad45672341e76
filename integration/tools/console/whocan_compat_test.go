//go:build compat

package console

import (
	"testing"

	"troupe/integration/harness"
)

func TestBrowser_WhoCan(t *testing.T) {
	harness.Slow(t)
	s := startWithRoles(t)
	b := startBrowser(t)
	b.checksLayout = true
	b.open(startUI(t, "--endpoints="+s.URL).link + "key?key=/app/missing")
	b.follow("Who can")
	b.shows("#who-can", "Authentication is off", "ann")
	b.checkLayout("who-can-off")

	administer(t, s, "auth enable")
	b.open(startUI(t, "--endpoints="+s.URL, "--user=root:secret", "--write").link + "keys?prefix=/app/")
	b.follow("Who can")
	b.shows("#who-can", "prefix /app/", "high, low", "unused", "!outsider")
	b.await(`[...document.querySelectorAll('.rights th')].every(e => {
		const text = document.createRange();
		text.selectNodeContents(e);
		return text.getClientRects().length === 1;
	})`, "true")
	b.checkLayout("who-can-folder")
	b.follow("config", "Who can")
	b.shows("#who-can", "key /app/config", "!high")
	b.checkLayout("who-can-key")
	b.follow("Hide who can")
	b.shows("main", "Versions", "!unused")

	b.open(startUI(t, "--endpoints="+s.URL, "--user=ann:secret").link + "keys?prefix=/app/")
	b.shows("main", "config", "!Who can")
	b.open(b.await("location.href") + "&who=1")
	b.shows("#who-can", "may not see the users and roles")
	b.checkLayout("who-can-refused")
}
