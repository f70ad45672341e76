package console

import (
	"net/url"
	"testing"
)

func TestMarkup(t *testing.T) {
	for got, want := range map[string]string{
		string(nameMarkup("<b>é\x00\xff\n\u202e\\n")): `<bdi>&lt;b&gt;é<i>\x00\xff\n\u202e</i>\n</bdi>`,
		string(textMarkup("a\r\n\t&")):                "a<i>\\r</i>\n\t&amp;",
		string(jsonMarkup(`{"<": 1}`)):                `{<span class="field">&#34;&lt;&#34;</span>: 1}`,
		string(changeMarkup("<é>", "<è>")):            "&lt;<mark>é</mark>&gt;",
		string(changeMarkup("aaa", "aa")):             "aa<mark>a</mark>",
		string(changeMarkup("aa", "aaa")):             "aa<mark></mark>",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEveryByteOfAKeySurvivesLinksAndFields(t *testing.T) {
	for b := range 256 {
		key := string([]byte{byte(b)}) + "/..//%2F"
		parsed, err := url.Parse(keyLink(key).String())
		if err != nil || parsed.Path != "key" || parsed.Query().Get("key") != key {
			t.Errorf("%q is linked as %v: %v", key, parsed, err)
		}
		if typed, err := parseTyped(typeable(key)); typed != key {
			t.Errorf("%q is typed as %q: %v", key, typed, err)
		}
	}
}

func TestPermissionsAreLinked(t *testing.T) {
	for bounds, want := range map[[2]string]string{
		{"/a", ""}:       "key?key=/a",
		{"/a/", "/a0"}:   "keys?prefix=/a/",
		{"/a", "\x00"}:   "keys?from=/a",
		{"/a/b", "/a/x"}: "keys?from=/a/b&prefix=/a/&to=/a/x",
	} {
		if got := rangeLabel(bounds[0], bounds[1]).Link.String(); got != want {
			t.Errorf("%q: got %s, want %s", bounds, got, want)
		}
	}
}
