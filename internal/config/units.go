package config

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
)

// This file and times.go parse every size, speed, duration and time that a user writes in a setting or on a command line. The
// formatters must only produce spellings that every agent in the cluster can parse, because formatted settings are sent to hosts
// that join.

// unit is a suffix of an amount, and its size in terms of the smallest unit.
type unit struct {
	suffix string
	factor int64
}

var (
	sizeUnits  = []unit{{"MiB", 1}, {"GiB", 1 << 10}, {"TiB", 1 << 20}}
	speedUnits = []unit{mibPerS, gibPerS, mbit, gbit}

	// The factor of a speed is in bytes per second.
	mibPerS, gibPerS = unit{"MiB/s", 1 << 20}, unit{"GiB/s", 1 << 30}
	mbit, gbit       = unit{"Mbit", 1e6 / 8}, unit{"Gbit", 1e9 / 8}
)

// matches reports whether a suffix is an accepted spelling of the unit. G and Gi are binary, as for virsh and Kubernetes. GB is
// not accepted, because it can mean 1000 or 1024. Gb/s and GB/s are not accepted, because they differ only in case. Gbps is
// accepted, but GBps is not.
func (u unit) matches(suffix string) bool {
	if prefix, isBits := strings.CutSuffix(u.suffix, "bit"); isBits {
		typedPrefix, isBps := strings.CutSuffix(suffix, "bps")
		return isOneOf(suffix, u.suffix, u.suffix+"/s") || isBps && strings.EqualFold(typedPrefix, prefix)
	}
	return isOneOf(suffix, u.suffix, strings.Replace(u.suffix, "iB", "i", 1), strings.Replace(u.suffix, "iB", "", 1))
}

func isOneOf(typed string, spellings ...string) bool {
	return slices.ContainsFunc(spellings, func(s string) bool { return strings.EqualFold(typed, s) })
}

var amountRE = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) ?([A-Za-z/]*)$`)

// parseAmount parses an amount such as "4GiB" or "1.5 G", and multiplies it by its unit's factor. usual is the unit to use in
// the example that an error message gives.
func parseAmount(s string, units []unit, usual string) (float64, error) {
	m := amountRE.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return 0, fmt.Errorf("%q is not a valid amount: use a value like %q", s, "4"+usual)
	}
	if m[2] == "" {
		return 0, fmt.Errorf("%q has no unit: use a value like %q", s, m[1]+usual)
	}
	var others []string
	for _, u := range units {
		if !u.matches(m[2]) {
			others = append(others, u.suffix)
			continue
		}
		f, err := strconv.ParseFloat(m[1], 64)
		if err != nil || f > float64(math.MaxInt64/2)/float64(u.factor) {
			return 0, fmt.Errorf("%q is too large", s)
		}
		return f * float64(u.factor), nil
	}
	return 0, fmt.Errorf("%q has the unit %q: use %s", s, m[2], strings.Join(others, ", "))
}

// formatAmount formats v in the largest unit in which it is a whole number.
func formatAmount(v int64, units []unit) string {
	best := units[0]
	for _, u := range units {
		if u.factor > best.factor && v != 0 && v%u.factor == 0 {
			best = u
		}
	}
	return strconv.FormatInt(v/best.factor, 10) + best.suffix
}

// ParseSize parses an amount of memory or storage, such as "4GiB" or "4G".
func ParseSize(s string) (ft.MiB, error) {
	v, err := parseAmount(s, sizeUnits, "GiB")
	if v != math.Trunc(v) {
		return 0, fmt.Errorf("%q is not a whole number of MiB", s)
	}
	return ft.MiB(v), err
}

// parseSpeed parses a speed such as "400MiB/s" or "10Gbit" into bytes per second. A speed other than zero must be at least one
// minUnit.
func parseSpeed(s string, minUnit unit) (int64, error) {
	v, err := parseAmount(s, speedUnits, minUnit.suffix)
	if v > 0 && math.Round(v) < float64(minUnit.factor) {
		return 0, fmt.Errorf("%q is less than 1%s", s, minUnit.suffix)
	}
	return int64(math.Round(v)), err
}

const unlimited = "unlimited"

// parseLimit parses a speed limit into bytes per second. It returns 0 for "unlimited", and rejects a speed of zero.
func parseLimit(s string, minUnit unit) (int64, error) {
	if s == unlimited {
		return 0, nil
	}
	v, err := parseSpeed(s, minUnit)
	if err == nil && v == 0 {
		err = fmt.Errorf("%q would allow no traffic: use %q for no limit", s, unlimited)
	}
	return v, err
}

// ParseMbps parses the speed of a network, rounded down to whole Mbit/s.
func ParseMbps(s string) (Mbps, error) {
	v, err := parseSpeed(s, mbit)
	return Mbps(v / mbit.factor), err
}

// ParseMiBps parses a speed limit, rounded down to whole MiB/s. The minimum is 1MiB/s, and "unlimited" yields 0.
func ParseMiBps(s string) (MiBps, error) {
	v, err := parseLimit(s, mibPerS)
	return MiBps(v / mibPerS.factor), err
}

func (m Mbps) String() string { return formatAmount(int64(m)*mbit.factor, []unit{mbit, gbit}) }

func (m MiBps) String() string {
	if m == 0 {
		return unlimited
	}
	return formatAmount(int64(m)*mibPerS.factor, []unit{mibPerS, gibPerS})
}
