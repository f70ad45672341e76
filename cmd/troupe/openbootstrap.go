package main

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/node"
)

// Some settings ask for a protection that the cluster would not have. etcd starts all the same, and so does a member
// with data, because that may be on its way to TLS. But a cluster is not founded with them.

// checkOpenBootstrap returns why these settings must found no cluster, or nil.
func (o *options) checkOpenBootstrap() error {
	if !lastWrite(o.dataDir()).IsZero() { // a restore without --wal-dir has left only the database
		return o.checkIdleRestrictions()
	}
	return errors.Join(o.checkIdleRestrictions(), o.checkIdlePeerCA(), o.checkIdlePassword(), o.checkCredentials())
}

// checkCredentials refuses a credentials file with which the cluster would run without its backup.
func (o *options) checkCredentials() error {
	return objectstore.CheckCredentials(o.node.Archive.URL, o.node.Archive.CredentialsFile)
}

// checkIdleRestrictions refuses a revocation list or allowed names on a port that asks for no certificate. With
// --peer-auto-tls, that is on purpose.
func (o *options) checkIdleRestrictions() (err error) {
	for _, ca := range []string{flagClientCA, flagPeerCA} {
		c, listens := o.tlsSide(tlsSectionOf(ca))
		restricts := c.CRLFile != "" || len(c.AllowedCNs)+len(c.AllowedHostnames) > 0
		if listens && restricts && !asksForCertificate(c) && !c.AutoTLS {
			err = errors.Join(err, fmt.Errorf("a revocation list or an allowed name keeps no caller out, because the port "+
				"asks for no certificate: %w, or give it a CA; %s", errLostProtection, o.placeOf(ca)))
		}
	}
	return err
}

// checkIdlePeerCA refuses a CA for the peers beside a peer port that other machines reach without a certificate.
func (o *options) checkIdlePeerCA() error {
	c := &o.node
	isPlain := func(u url.URL) bool { return u.Scheme == "http" }
	var cause, remedy string
	switch open := node.OpenURLs(c.ListenPeerURLs); {
	case c.PeerTLS.TrustedCAFile == "" || len(open) == 0:
		return nil
	// If only the listening URL is plain, a proxy in front of it has the TLS, and the CA is for calling the others.
	case slices.ContainsFunc(open, isPlain) && slices.ContainsFunc(c.AdvertisePeerURLs, isPlain):
		cause = "the peer URLs begin with http://"
		remedy = "Write https:// in listen-peer-urls, initial-advertise-peer-urls and initial-cluster"
	case c.PeerTLS.AutoTLS && c.PeerTLS.CertFile == "":
		cause = "--peer-auto-tls turns the check off"
		remedy = "Give the member a --peer-cert-file and a --peer-key-file from that CA instead"
	default:
		return nil
	}
	return fmt.Errorf("the peers have a CA, but %s, so whoever reaches the peer port could read and change all data. %s, "+
		"or remove --%s to found an open cluster", cause, remedy, flagPeerCA)
}

// idlePassword returns the variable with which Bitnami's image would turn authentication on, or "". Inside that image,
// a script does so after the start.
func idlePassword(environ []string) (variable string) {
	for _, entry := range environ {
		switch key, value, _ := strings.Cut(entry, "="); {
		case value == "":
		case key == "BITNAMI_APP_NAME",
			key == "ALLOW_NONE_AUTHENTICATION" && slices.Contains([]string{"yes", "true", "1"}, strings.ToLower(value)):
			return ""
		case key == "ETCD_ROOT_PASSWORD", key == "ETCD_ROOT_PASSWORD_FILE":
			variable = key
		}
	}
	return variable
}

func (o *options) checkIdlePassword() error {
	if o.idlePassword == "" {
		return nil
	}
	return fmt.Errorf("the variable %s works only in Bitnami's image, so the new cluster would be open to all. Remove "+
		"it, and run `troupectl enable-auth` once the cluster serves", o.idlePassword)
}

// openPeerPortGauge tells doctor of a member that runs with what checkIdlePeerCA refuses.
func (o *options) openPeerPortGauge() prometheus.Collector {
	gauge := prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_peer_ca_unused",
		Help: "1 if the peers have a CA, but other machines reach the peer port without a certificate."})
	if o.checkIdlePeerCA() != nil {
		gauge.Set(1)
	}
	return gauge
}
