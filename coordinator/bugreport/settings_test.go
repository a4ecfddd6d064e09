package bugreport

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/config"
)

// A duration or a switch names nobody, and often explains what the monitor did.
func TestEachDurationAndSwitchIsShown(t *testing.T) {
	var check func(setting string, of reflect.Type)
	check = func(setting string, of reflect.Type) {
		switch kind := of.Kind(); {
		case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map:
			check(setting, of.Elem())
		case kind == reflect.Struct:
			for field := range of.Fields() {
				if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); field.Anonymous || key != "" && key != "-" {
					check(of.Name()+"."+key, field.Type)
				}
			}
		case kind == reflect.Bool || of == reflect.TypeFor[time.Duration]():
			if kindOfSetting(setting) != verbatim {
				t.Errorf("a bug report leaves out %s: list it in allowedSettings", setting)
			}
		}
	}
	check("", reflect.TypeFor[config.File]())
}
