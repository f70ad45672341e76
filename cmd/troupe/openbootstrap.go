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

// Some settings ask for a protection that would not take effect, such as a CA for the peers together with http:// peer
// URLs. etcd starts with such settings. So does a troupe member that has data, because its cluster may be in the middle
// of a migration to TLS. But troupe refuses to bootstrap a new cluster with them.

// checkOpenBootstrap returns an error if a cluster that is bootstrapped with these settings would lack a protection
// that they ask for.
func (o *options) checkOpenBootstrap() error {
	if !lastWrite(o.dataDir()).IsZero() { // a database without a WAL, as a restore without --wal-dir leaves it
		return o.checkIdleRestrictions()
	}
	return errors.Join(o.checkIdleRestrictions(), o.checkIdlePeerCA(), o.checkIdlePassword(), o.checkCredentials())
}

// checkCredentials returns an error if the backup's credentials file does not contain the keys for the object store.
// The cluster would then run without its continuous backup.
func (o *options) checkCredentials() error {
	return objectstore.CheckCredentials(o.node.Archive.URL, o.node.Archive.CredentialsFile)
}

// checkIdleRestrictions returns an error if a TLS port has a revocation list or allowed names, but does not ask callers
// for a certificate, so that these have no effect. A port with auto-TLS passes, because it omits that check on purpose.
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

// checkIdlePeerCA returns an error if the peers have a CA, but other machines can still use the peer port without a
// certificate from that CA.
func (o *options) checkIdlePeerCA() error {
	c := &o.node
	isPlain := func(u url.URL) bool { return u.Scheme == "http" }
	var cause, remedy string
	switch open := node.OpenURLs(c.ListenPeerURLs); {
	case c.PeerTLS.TrustedCAFile == "" || len(open) == 0:
		return nil
	// An http listen URL with an https advertised URL is fine. A proxy in front of the member then terminates TLS, and the
	// member uses the CA when it calls its peers.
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

// idlePassword returns the name of a variable with which Bitnami's etcd image would turn authentication on, but which
// has no effect here. It returns "" if there is none, or if ALLOW_NONE_AUTHENTICATION is yes, true or 1. It also
// returns "" inside Bitnami's image, where a script turns authentication on after the start.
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

// openPeerPortGauge returns a metric that tells `troupectl doctor` whether this member runs with settings that
// checkIdlePeerCA would reject.
func (o *options) openPeerPortGauge() prometheus.Collector {
	gauge := prometheus.NewGauge(prometheus.GaugeOpts{Name: "troupe_peer_ca_unused",
		Help: "1 if the peers have a CA, but other machines reach the peer port without a certificate."})
	if o.checkIdlePeerCA() != nil {
		gauge.Set(1)
	}
	return gauge
}
