package doctor

import "fmt"

// overriddenSettings reports the settings that are not in force, because the members share safer ones.
func (j *judgement) overriddenSettings(m *member) {
	for _, s := range m.metrics["troupe_setting_overridden"].GetMetric() {
		flag := label(s, "flag")
		if flag == "client-crl-file" {
			j.find(warning, m, "its --client-crl-file lacks revocations that the members share, and that it enforces too",
				"Give it the CA's newest full list; its log names a missing serial number. To admit a client again, "+
					"issue a new certificate, or a full list with a higher number.")
			continue
		}
		others := label(s, "members")
		j.find(warning, m, fmt.Sprintf("its --%s is not in force, because of the setting of %s", flag, others),
			"Unless a change is under way, give all members the same setting, and restart them one at a time. The "+
				"setting of a stopped member counts until you remove that member with `troupectl member remove NAME`.")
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
