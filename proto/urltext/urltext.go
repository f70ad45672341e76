// Package urltext parses members' URLs as leniently as programs that were built with Go before 1.24.8.
//
// Some Kubernetes manifests put brackets around a pod's address even if it is IPv4, as in https://[10.0.0.1]:2379.
// Older builds of etcd accept that form and store it in the membership, but the current net/url rejects it.
package urltext

import (
	"net/url"
	"regexp"
)

var bracketedIPv4 = regexp.MustCompile(`(^|//)\[(\d{1,3}(?:\.\d{1,3}){3})]`)

// Plain removes the brackets around each IPv4 host. text is a HOST:PORT, a URL, or a list of URLs.
func Plain(text string) string { return bracketedIPv4.ReplaceAllString(text, "$1$2") }

// PlainAll applies Plain to each text. It returns nil if texts is empty.
func PlainAll(texts []string) (plain []string) {
	for _, text := range texts {
		plain = append(plain, Plain(text))
	}
	return plain
}

// Parse is url.Parse for a URL that may have brackets around an IPv4 host.
func Parse(text string) (*url.URL, error) { return url.Parse(Plain(text)) }
