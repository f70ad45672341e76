package doctor

import "fmt"

// overriddenSetting reports a finding if the member's own value of flag is not in effect, because the members have
// agreed on a safer setting.
func (j *diagnosis) overriddenSetting(s severity, m *member, flag string) {
	series := m.metrics.find("troupe_setting_overridden", "flag", flag)
	switch others := label(series, "members"); {
	case series == nil:
	case flag == "client-crl-file":
		j.find(s, m, "its --client-crl-file lacks revocations that the members share, and that it enforces too",
			"Give it the CA's newest full list; its log names the missing serial numbers. To admit a client again, "+
				"issue a new certificate.")
	case others == "":
		j.find(s, m, "it has no --backup-encrypt-to, but the earlier keys stay in force",
			"Keep their secret key, and give the members the keys again. To turn encryption off, give all members a "+
				"--backup-url with another directory, bucket or prefix.")
	default:
		j.find(s, m, fmt.Sprintf("its --%s is not in force, because of the setting of %s", flag, others),
			"Unless a change is under way, give all members the same setting, and restart them one at a time. The "+
				"setting of a stopped member counts until you remove that member with `troupectl member remove NAME`.")
	}
}

// sharedSettings reports the problems that m has with the settings that all members share: the backup's encryption keys
// and retention, and the revoked client certificates.
func (j *diagnosis) sharedSettings(m *member) {
	for _, flag := range []string{"backup-encrypt-to", "backup-retention", "client-crl-file"} {
		j.overriddenSetting(warning, m, flag)
	}
	for _, s := range m.metrics["troupe_tls_unshared_revocations"].GetMetric() {
		reason := "no CA in its --trusted-ca-file has signed their list"
		if label(s, "reason") == "too-long" {
			reason = "their list is too long"
		}
		j.note(fmt.Sprintf("%s does not share %.0f revocations, because %s, so every member needs that file", m.Name,
			value(s), reason))
	}
}
