package bugreport

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

// verbatim marks the settings that name nothing: numbers, durations, switches and choices.
const verbatim = "verbatim"

// allowedSettings lists the settings that a report may show, as TYPE.KEY of package config, under the kind of their
// placeholder. For a map, that is the kind of its keys. Of any other setting, a report shows only that it is set.
var allowedSettings = map[string]string{
	verbatim: `File.interval File.deadline File.zone Domain.interval Content.enabled Content.interval
		Alerts.for Alerts.slow Alerts.repeat
		Account.daily_limit Account.smtp_tls Account.imap_tls Account.mechanism Account.client_cert Account.reuse Account.keep
		OAuth.method OAuth.expires OAuth.basic_auth Destination.type Destination.merges_by_key Region.jobs
		DeadMan.every History.keep History.postgres Log.level Log.format HTTP.public_by_domain Window.from Window.until
		SLA.like SLA.promise SLA.granularity SLA.shortest SLA.maintenance SLA.zone Credit.below`,
	"account": `File.accounts Domain.account Domain.outside Domain.mailboxes Route.from Route.to`,
	"address": `Account.address Login.address Domain.address Domain.bypass Content.recipient Destination.to
		Route.recipient Route.sender Route.return_path`,
	"destination": `File.destinations Alerts.page Alerts.ticket Destination.fallback`,
	"domain":      `File.domains`,
	"folder":      `Account.folders Account.junk Account.sent`,
	"host": `Account.smtp Account.imap Account.server_name Account.hello Account.authserv_id Route.mx
		Region.address Receiver.name Receiver.listen`,
	"id":       `OAuth.tenant OAuth.client_id`,
	"name":     `File.name File.host_secrets OAuth.secret_name Region.network Route.dkim_selector Audience.title`,
	"provider": `File.providers Account.provider Route.provider Domain.gateway`,
	"region":   `File.regions Account.logins Route.regions`,
	"route":    `File.routes`,
	"user":     `Account.username Login.username`,
}

// kindOfSetting returns the key of allowedSettings that lists a setting, or "".
func kindOfSetting(setting string) string {
	for kind, list := range allowedSettings {
		if slices.Contains(strings.Fields(list), setting) {
			return kind
		}
	}
	return ""
}

// section returns the settings of a struct of package config that are set, for encoding as YAML.
func (m *masker) section(v reflect.Value) (out yaml.MapSlice) {
	for field, value := range v.Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		switch {
		case field.Anonymous:
			out = append(out, m.section(value)...)
		case key != "" && key != "-" && !value.IsZero():
			out = append(out, yaml.MapItem{Key: key, Value: m.setting(kindOfSetting(v.Type().Name()+"."+key), value)})
		}
	}
	return out
}

// setting returns what a report shows of a value of that kind.
func (m *masker) setting(kind string, v reflect.Value) any {
	switch v = reflect.Indirect(v); {
	case !v.IsValid():
		return nil
	case v.Kind() == reflect.Struct:
		return m.section(v)
	case v.Kind() == reflect.Slice:
		list := []any{}
		for _, item := range v.Seq2() {
			list = append(list, m.setting(kind, item))
		}
		return list
	case kind == "":
		return "(left out)"
	case kind == verbatim:
		return v.Interface()
	case v.Kind() == reflect.Map:
		keys := v.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })

		var entries yaml.MapSlice
		for _, key := range keys {
			entries = append(entries, yaml.MapItem{Key: m.setting(kind, key), Value: m.setting("", v.MapIndex(key))})
		}
		return entries
	}
	return m.ownName(kind, fmt.Sprint(v))
}
