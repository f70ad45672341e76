package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
)

// These constants limit the log lines about rejected connections. Within logInterval, at most loggedCallersMax callers
// are logged for each port and reason of rejection, and each caller only once. A line lists at most loggedNamesMax DNS
// names of a certificate, and as many IP addresses.
const (
	logInterval      = 30 * time.Second
	loggedCallersMax = 10
	loggedNamesMax   = 16
)

// Monitor holds the log and the metrics that the Sets of a member share.
type Monitor struct {
	log                 zerolog.Logger
	expiry, failing     *prometheus.GaugeVec
	replaced            *prometheus.GaugeVec
	expiringClients     *prometheus.GaugeVec
	reloads, rejections *prometheus.CounterVec
	waiting             atomic.Int64 // the number of handshakes that wait for a slot

	mu     sync.Mutex
	since  time.Time
	logged map[topic][]string
}

type topic struct {
	port Port
	rule rule
}

// NewMonitor registers the TLS metrics. They have no series while TLS is unused.
func NewMonitor(log zerolog.Logger, registry prometheus.Registerer) (*Monitor, error) {
	m := &Monitor{
		log: log,
		expiry: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "troupe_tls_certificate_expiry_timestamp_seconds",
			Help: "Earliest expiry among the certificates in use from the file that a flag names, in Unix time.",
		}, []string{"flag"}),
		failing: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "troupe_tls_reload_failing",
			Help: "1 while the TLS file that a flag names cannot be loaded, otherwise 0. A previous version stays in use.",
		}, []string{"flag"}),
		replaced: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "troupe_tls_replaced_cas", Help: "CAs that have left the file that a flag names, and are still trusted.",
		}, []string{"flag"}),
		expiringClients: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "troupe_tls_expiring_client_certificates",
			Help: "Certificates that clients have used in the last two hours, and that were in the last tenth of their life.",
		}, nil),
		reloads: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "troupe_tls_reloads_total", Help: "Replacements of the TLS file that a flag names, by result.",
		}, []string{"flag", "result"}),
		rejections: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "troupe_tls_rejected_connections_total", Help: "Failed TLS handshakes, by port and violated rule.",
		}, []string{"port", "rule"}),
	}
	return m, errors.Join(registry.Register(m.expiry), registry.Register(m.failing), registry.Register(m.reloads),
		registry.Register(m.rejections), registry.Register(m.replaced), registry.Register(m.expiringClients))
}

func (m *Monitor) reject(port Port, conn *tls.Conn, r *rejection) {
	level := zerolog.DebugLevel
	if r.rule != ruleClosed {
		level = zerolog.WarnLevel
		m.rejections.WithLabelValues(string(port), string(r.rule)).Inc()
	}
	remote := fmt.Sprint(conn.RemoteAddr())
	caller, _, _ := net.SplitHostPort(remote) // empty for a Unix socket
	if r.certificate != nil {
		caller += " " + serial(r.certificate)
	}
	if !m.shouldLog(topic{port, r.rule}, caller, time.Now()) {
		return
	}
	line := m.log.WithLevel(level).Str("port", string(port)).Str("rule", string(r.rule)).Str("remote-addr", remote).
		Str("server-name", clip(conn.ConnectionState().ServerName)).Str("error", clip(r.cause.Error()))
	if r.certificate != nil {
		line = describe(line, r.certificate)
	}
	if r.rule == ruleRemote {
		line = line.Str("hint", "the other end refused this member's certificate or TLS settings; its log has the reason")
	}
	if port == peerDial {
		line.Msg("rejected connection to peer")
		return
	}
	line.Msgf("rejected connection on %s endpoint", port)
}

func (m *Monitor) shouldLog(t topic, caller string, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.since) >= logInterval {
		m.since, m.logged = now, map[topic][]string{}
	}
	if len(m.logged[t]) >= loggedCallersMax || slices.Contains(m.logged[t], caller) {
		return false
	}
	m.logged[t] = append(m.logged[t], caller)
	return true
}

// describe adds the fields that identify the certificate c to a log line.
func describe(line *zerolog.Event, c *x509.Certificate) *zerolog.Event {
	var names, addresses []string
	for _, name := range c.DNSNames[:min(len(c.DNSNames), loggedNamesMax)] {
		names = append(names, clip(name))
	}
	for _, ip := range c.IPAddresses[:min(len(c.IPAddresses), loggedNamesMax)] {
		addresses = append(addresses, ip.String())
	}
	return line.Str("subject", clip(c.Subject.String())).Str("issuer", clip(c.Issuer.String())).Str("serial", serial(c)).
		Str("not-after", c.NotAfter.Format(time.RFC3339)).Strs("dns-names", names).Strs("ip-addresses", addresses)
}

func serial(c *x509.Certificate) string { return clip(c.SerialNumber.Text(16)) }

// clip shortens text to 1,024 characters. It is for text that an unauthenticated caller controls.
func clip(text string) string { return fmt.Sprintf("%.1024s", text) }
