package config

import "errors"

// Freeze says for which guests an archive has the file systems frozen. A higher value includes more guests.
type Freeze int

// The values of the setting freeze_daily.
const (
	FreezeNever  Freeze = iota // false
	FreezeAuto                 // "auto", which means guests whose guest agent answers, except for Windows
	FreezeAlways               // true
)

func freezeValue(p *Freeze) value {
	show := func() string {
		return [...]string{FreezeNever: "false", FreezeAuto: `"auto"`, FreezeAlways: "true"}[*p]
	}
	return value{accepted: "auto, true, false", show: show, set: func(v any) error {
		switch v {
		case false:
			*p = FreezeNever
		case "auto":
			*p = FreezeAuto
		case true:
			*p = FreezeAlways
		default:
			return errors.New(`want true, false or "auto"`)
		}
		return nil
	}}
}
