package providers

import (
	"regexp"
	"slices"
	"strings"
)

// innerNames lists the names that companies write after "by" in Received fields, and that are not under a domain of
// their MX or submission servers. Each comes with such a domain. The forms are those of headers in public list
// archives, except for Reflexion, iCloud, mailbox.org and Mailgun, which were not confirmed.
var innerNames = []struct {
	pattern *regexp.Regexp
	domain  string
}{
	{regexp.MustCompile(`^2002:a[0-9a-f]{2}:[0-9a-f:]+$`), "google.com"}, // 10.0.0.0/8 in the form of RFC 3056
	{regexp.MustCompile(`\.(exchangelabs\.com|outlook\.office\.com)$`), "outlook.com"},
	{
		regexp.MustCompile(`\.(phl|stl|nyi)\.internal$|^((phl|stl)-[a-z]+-|compute)\d+(\.internal)?$|^slot[a-z]*\d\w*$`),
		"messagingengine.com",
	},
	{regexp.MustCompile(`^hermes--`), "yahoo.com"},
	{regexp.MustCompile(`^p\d+-(icloudmta|mailgateway)-`), "icloud.com"},
	{regexp.MustCompile(`\.heinlein-(hosting|support)\.de$`), "mailbox.org"},

	{regexp.MustCompile(`^(geopod-ismtpd|recvd|filterdrecv)-[\w-]+$`), "sendgrid.net"},
	{regexp.MustCompile(`\.postgun\.com$`), "mailgun.net"},

	{regexp.MustCompile(`\.cudaops\.com$`), "barracuda.com"},
	{regexp.MustCompile(`(^|\.)(cloudflare-email\.(net|com)|cf-emailsecurity\.net)$`), "mx.cloudflare.net"},
	{regexp.MustCompile(`^mx-(gate|relay)\d+-[a-z]+\d*$`), "hornetsecurity.com"},
	{regexp.MustCompile(`\.mimecast\.lan$`), "mimecast.com"},
	{regexp.MustCompile(`\.(ppops\.net|gpphosted\.com|mdlocal)$`), "pphosted.com"},
	{regexp.MustCompile(`\.reflexion\.local$`), "reflexion.net"},
	{regexp.MustCompile(`\.symcld\.net$`), "messagelabs.com"},

	// Anybody can rent such a machine, as Sophos does. It does not belong to Amazon SES.
	{regexp.MustCompile(`^ec2-[\d-]+\..*amazonaws\.com$`), ""},
}

// PublicName returns a host's name in lower case and without a final dot. For an inner name of a well-known company
// it returns a domain of that company instead, and "" for a name that says nothing about its owner.
func PublicName(host string) string {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	for _, inner := range innerNames {
		if inner.pattern.MatchString(host) {
			return inner.domain
		}
	}
	return host
}

// KnownDomain returns the domain of the well-known provider or gateway to which a host belongs, or "". The result never
// has a part that a customer has chosen.
func KnownDomain(host string) string {
	host = PublicName(host)
	if sesServer.MatchString(host) {
		return "amazonaws.com"
	}

	provider, _ := Find(host)
	gateway, _ := FindGateway(host)
	for _, domain := range slices.Concat(provider.Domains, gateways[gateway]) {
		if strings.HasSuffix("."+host, "."+domain) {
			return domain
		}
	}
	return ""
}

// IsKnownName reports whether a name in lower case is that of a well-known provider or gateway, such as mimecast.
func IsKnownName(name string) bool {
	return gateways[name] != nil || slices.ContainsFunc(table, func(p Provider) bool { return p.Name == name })
}

var (
	sesServer = regexp.MustCompile(`^email-smtp(?:-fips)?\.([a-z0-9-]+)\.amazonaws\.com$`)

	// exchangeReply matches "OK <id> [Hostname=" and "<id> [InternalId=".
	exchangeReply = regexp.MustCompile(`(<[^<>\s]+@[^<>\s]+>) \[(?:Hostname|InternalId)=`)
)

// AnnouncedMessageID returns the Message-ID, in angle brackets, that a submission server gives to a mail. It needs
// the text of the final reply, and the queue ID in that. It returns "" if the reply does not tell.
func AnnouncedMessageID(host, reply, queueID string) string {
	if m := sesServer.FindStringSubmatch(strings.ToLower(host)); m != nil && queueID != "" {
		region := m[1]
		if region == "us-east-1" {
			region = "email"
		}
		return "<" + queueID + "@" + region + ".amazonses.com>"
	}
	if m := exchangeReply.FindStringSubmatch(reply); m != nil {
		return m[1]
	}
	return ""
}
