package config

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// value is the parser of one setting, and connects it to its field in a Config. set validates and stores what the TOML decoder
// returns. show returns the field's current content as TOML, or an empty string if it is not set.
//
// The functions in this file each build the parser for one type of setting. They take a pointer p to the field, and the limits
// of the setting.
type value struct {
	accepted string // describes what is accepted, such as "1 to 9", for the manual
	set      func(any) error
	show     func() string
	shape    shape
}

// shape says whether a setting is a list, which decides what a comma means in an operator's input.
type shape uint8

const (
	singleValue   shape = iota
	valueOrList         // a single value, or a list of names
	listOfNames         // a list whose items contain no commas
	listOfWindows       // a list of time windows, whose cron fields can contain commas
)

// mismatch returns the error for a TOML value of the wrong type.
func mismatch(want string, v any) error {
	got := "a date or time"
	switch v.(type) {
	case string:
		got = "a string"
	case bool:
		got = "a boolean"
	case int64:
		got = "a whole number"
	case float64:
		got = "a fraction"
	case []any:
		got = "a list"
	case map[string]any, []map[string]any:
		got = "a table"
	}
	return fmt.Errorf("want %s, not %s", want, got)
}

func quote(s string) string {
	if s == "" {
		return ""
	}
	return strconv.Quote(s)
}

// str returns the parser for a string setting that check validates.
func str[S ~string](p *S, want string, check func(string) error) value {
	return value{accepted: want, show: func() string { return quote(string(*p)) }, set: func(v any) error {
		s, ok := v.(string)
		if !ok {
			return mismatch("a string", v)
		}
		if err := check(s); err != nil {
			return err
		}
		*p = S(s)
		return nil
	}}
}

// stringList returns the parser for a list of distinct strings, each of which check validates.
func stringList[S ~string](p *[]S, want string, check func(string) error) value {
	show := func() string {
		all := make([]string, len(*p))
		for i, s := range *p {
			all[i] = quote(string(s))
		}
		return "[" + strings.Join(all, ", ") + "]"
	}
	return value{accepted: want, shape: listOfNames, show: show, set: func(v any) error {
		list, ok := v.([]any)
		if !ok {
			return mismatch("a list of strings", v)
		}
		all := make([]S, 0, len(list))
		for _, v := range list {
			s, ok := v.(string)
			if !ok {
				return mismatch("a list of strings", list)
			}
			if err := check(s); err != nil {
				return err
			}
			if slices.Contains(all, S(s)) {
				return fmt.Errorf("%q appears twice", s)
			}
			all = append(all, S(s))
		}
		*p = all
		return nil
	}}
}

// windows returns the parser for a list of time windows in cron syntax.
func windows(p *[]ft.Window) value {
	var list []string
	for _, w := range *p {
		list = append(list, w.String())
	}
	v := stringList(&list, "list of windows", func(s string) error { _, err := ft.ParseWindow(s); return err })
	v.shape = listOfWindows
	set := v.set
	v.set = func(in any) error {
		if err := set(in); err != nil {
			return err
		}
		*p = nil
		for _, s := range list {
			w, err := ft.ParseWindow(s)
			if err != nil {
				return err
			}
			*p = append(*p, w)
		}
		return nil
	}
	return v
}

// unknownValueError is the error for an enumerated value that this version does not know. A newer version may know it, so the
// agent still starts, and uses the default.
type unknownValueError struct{ error }

func choice(p *string, of ...string) value {
	want := strings.Join(of, ", ")
	return str(p, want, func(s string) error {
		if !slices.Contains(of, s) {
			return unknownValueError{fmt.Errorf("%q is not one of %s", s, want)}
		}
		return nil
	})
}

func enum[T any, P interface {
	*T
	encoding.TextUnmarshaler
	fmt.Stringer
}](p P, want string) value {
	return value{accepted: want, show: func() string { return quote(p.String()) }, set: func(v any) error {
		s, ok := v.(string)
		if !ok {
			return mismatch("a string", v)
		}
		old := *p
		err := p.UnmarshalText([]byte(s))
		if err != nil {
			*p = old
			return unknownValueError{err}
		}
		return nil
	}}
}

func boolean(p *bool) value {
	return value{accepted: "true, false", show: func() string { return strconv.FormatBool(*p) }, set: func(v any) error {
		b, ok := v.(bool)
		if !ok {
			return mismatch("true or false", v)
		}
		*p = b
		return nil
	}}
}

// optionalBoolean is a boolean whose default depends on other settings. *p stays nil unless the file sets it.
func optionalBoolean(p **bool) value {
	return value{
		accepted: "true, false",
		show: func() string {
			if *p == nil {
				return ""
			}
			return strconv.FormatBool(**p)
		},
		set: func(v any) error {
			b := new(bool)
			if err := boolean(b).set(v); err != nil {
				return err
			}
			*p = b
			return nil
		},
	}
}

func integer[I int | int64](p *I, low, high I) value {
	want := fmt.Sprintf("%d to %d", low, high)
	return value{accepted: want, show: func() string { return strconv.FormatInt(int64(*p), 10) }, set: func(v any) error {
		if _, err := strconv.ParseInt(fmt.Sprint(v), 10, 64); errors.Is(err, strconv.ErrRange) {
			return fmt.Errorf("%v is out of range: want %s", v, want)
		}
		n, ok := v.(int64)
		if !ok {
			return mismatch("a whole number", v)
		}
		if n < int64(low) || n > int64(high) {
			return fmt.Errorf("%d is out of range: want %s", n, want)
		}
		*p = I(n)
		return nil
	}}
}

func number(p *float64, low, high float64) value {
	want := fmt.Sprintf("%v to %v", low, high)
	show := func() string {
		if *p == math.Trunc(*p) {
			return strconv.FormatFloat(*p, 'f', 1, 64)
		}
		return strconv.FormatFloat(*p, 'g', -1, 64)
	}
	return value{accepted: want, show: show, set: func(v any) error {
		var f float64
		switch v := v.(type) {
		case int64:
			f = float64(v)
		case float64:
			f = v
		default:
			return mismatch("a number", v)
		}
		if !(f >= low && f <= high) { // written so that NaN is rejected
			return fmt.Errorf("%v is out of range: want %s", f, want)
		}
		*p = f
		return nil
	}}
}

// amount returns the parser for a quantity with a unit, between low and high. usualUnit is the unit that the error message
// suggests for a number without a unit.
func amount[T ~int64](p *T, usualUnit string, low, high T, parse func(string) (T, error), format func(T) string) value {
	want := fmt.Sprintf("%s to %s", format(low), format(high))
	show := func() string {
		if *p < low {
			return "" // not set
		}
		return quote(format(*p))
	}
	read := func(v any) (T, error) {
		s, ok := v.(string)
		if !ok {
			return 0, mismatch("a string", v)
		}
		t, err := parse(s)
		if err == nil && (t < low || t > high) {
			err = fmt.Errorf("%q is out of range: want %s", s, want)
		}
		return t, err
	}
	return value{accepted: want, show: show, set: func(v any) error {
		t, err := read(v)
		if err == nil {
			*p = t
			return nil
		}
		// If the file has a word for zero, name the range. If it has a bare number, suggest a unit.
		number := fmt.Sprint(v)
		if low == 0 && isOneOf(number, "off", "false", "no", "never", "none", "disabled") {
			return fmt.Errorf("%#v is not an amount: want %s", v, want)
		}
		if _, notBare := strconv.ParseFloat(number, 64); notBare != nil {
			return err
		}
		if _, err := read(number + usualUnit); err != nil {
			return fmt.Errorf("%#v has no unit: want %s", v, want)
		}
		return fmt.Errorf("%#v has no unit: use a value like %q", v, number+usualUnit)
	}}
}

func duration(p *time.Duration, usualUnit string, low, high time.Duration) value {
	parse := func(s string) (time.Duration, error) { return parseDuration(s, usualUnit) }
	return amount(p, usualUnit, low, high, parse, formatDuration)
}

func size(p *ft.MiB, usualUnit string, low, high ft.MiB) value {
	return amount(p, usualUnit, low, high, ParseSize, func(m ft.MiB) string { return formatAmount(int64(m), sizeUnits) })
}

func mbps(p *Mbps, usualUnit string, low, high Mbps) value {
	return amount(p, usualUnit, low, high, ParseMbps, Mbps.String)
}

// optional returns the parser for a setting whose field is nil until the file sets it.
func optional[T any](p **T, of func(*T) value) value {
	show := func() string {
		if *p == nil {
			return ""
		}
		return of(*p).show()
	}
	return value{accepted: of(new(T)).accepted, shape: of(new(T)).shape, show: show, set: func(v any) error {
		t := new(T)
		if err := of(t).set(v); err != nil {
			return err
		}
		*p = t
		return nil
	}}
}

// separation returns the parser for policy.separation, which is either a level or a list of at most one level and any number of
// custom labels.
func separation(level *ft.Level, keys *[]string) value {
	one := enum(level, "host, chassis, rack, pod, datacenter, or a list")
	one.shape = valueOrList
	show := one.show
	one.show = func() string {
		if len(*keys) == 0 {
			return show()
		}
		all := []string{show()}
		for _, k := range *keys {
			all = append(all, quote(k))
		}
		return "[" + strings.Join(all, ", ") + "]"
	}
	set := one.set
	one.set = func(v any) error {
		list, isList := v.([]any)
		if !isList {
			err := set(v)
			if newer, isNewer := errors.AsType[unknownValueError](err); isNewer { // an unknown level is a real mistake, because the default might separate less
				return newer.error
			}
			if err == nil {
				*keys = nil // A cluster value replaces the file's custom labels too.
			}
			return err
		}
		chosen, labels := ft.LevelUnset, []string{}
		for _, entry := range list {
			name, ok := entry.(string)
			if !ok {
				return mismatch("a list of names", v)
			}
			l, err := ft.ParseLevel(name)
			switch {
			case err == nil && chosen != ft.LevelUnset:
				return fmt.Errorf("%v and %v: one level contains the other, so choose only one", chosen, l)
			case err == nil:
				chosen = l
				continue
			}
			if err := ft.CheckKey(name); err != nil {
				return err
			}
			if slices.Contains(labels, name) {
				return fmt.Errorf("%s is listed twice", name)
			}
			labels = append(labels, name)
		}
		*level, *keys = cmp.Or(chosen, ft.LevelHost), labels
		return nil
	}
	return one
}
