package lives

import (
	"math/rand/v2"
	"strings"
)

// choice is some steps, separated by semicolons, and how often they are drawn. Of words with a |, one is taken, and - is no word.
// G is a guest, NEAR a host that matters to it, and ANY any host. The steps after "..." follow a few choices later.
type choice struct {
	weight int
	steps  string
}

var choices = []choice{
	{10, "ftctl protect G --replicas 1|1|2|2|3"},
	{5, "ftctl protect G --to @G.free"},
	{4, "ftctl protect G --to ANY --move"},
	{1, "ftctl protect G --priority 5"},
	{1, "ftctl protect --all"},
	{12, "ftctl unprotect G ... ftctl protect G"},
	{4, "ftctl unprotect G|G|--all"},
	{8, "ftctl switch G"},
	{5, "ftctl switch G --to ANY"},
	{5, "ftctl stop G --wait 40s -|--force ... ftctl start G"},
	{2, "ftctl start G -|--force"},
	{3, "ftctl autostart G on|on|off"},
	{3, "ftctl resize G vda +8MiB"},
	{2, "ftctl backup G --begin --for 1m ... ftctl backup G --end"},
	{1, "ftctl backup G -- true"},
	{2, "ftctl verify G -|-|--stop"},
	{3, "ftctl failover G -|--force|--outdated"},
	{1, "ftctl failover --all"},
	{1, "ftctl standalone G"},
	{1, "ftctl forget @away.1"},
	{2, "ftctl drain NEAR -|--primaries"},
	{1, "ftctl drain ANY -|--primaries ... ftctl drain ANY --abort"},
	{1, "ftctl cordon ANY ... ftctl uncordon ANY"},
	{2, "& maintain NEAR --each true --wait 30s -|--temporary-replicas"},
	{1, "& maintain NEAR --each true --wait 30s; wait 2; ftctl maintain pause ... ftctl maintain resume|abort"},
	{2, "ftctl rebalance -|--switch"},
	{1, "ftctl pause ... ftctl resume"},
	{1, "ftctl -|plan cancel"},
	{3, "ftctl leader transfer"},
	{1, "ftctl voters remove ANY ... ftctl voters add ANY"},
	{1, "ftctl voters auto"},
	{3, "ftctl cluster finish-upgrade"},
	{1, "ftctl drill pair G --wait 3s"},
	{1, "ftctl pair unset G"},
	{1, "ftctl fence NEAR"},
	{1, "ftctl free G"},
{3, "ftctl discard G NEAR"},
{2, "sweep"},

	{7, "virsh G shutdown|destroy|managedsave ... virsh G start"},
	{2, "virsh G shutdown|destroy"},
	{2, "virsh G suspend ... virsh G resume"},
	{4, "virsh G autostart|define"},
	{2, "virsh G shutdown; wait 2; virsh G domrename; virsh G start"},
	{3, "virsh G attach ... virsh G detach"},
	{3, "virsh G undefine ... guest G NEAR; ftctl protect G"},
	{3, "ftctl unprotect G; virsh G undefine; guest G NEAR; ftctl protect G"},

	{14, "off|off|cut|cut|halt|kill-agent NEAR ... mend @away.1"},
	{4, "off|cut @G.1; wait 8; ftctl protect G --to @G.free"},
	{3, "off|cut @G; wait 25; advice G"},
	{3, "mend @away.1|@away.2"},
	{6, "restart-agent|restart-libvirt|kill-relay NEAR"},
	{4, "kill G @G|@G.1|@G.1|@G.2"},
	{5, "prove G ... mend @away.1"},
	{4, "advice G"},
}

// turns is how many choices a life has.
const turns = 12

// Draw returns the life of a seed. It looks at no cluster: a step that makes no sense when its time comes is refused or skipped.
func Draw(seed uint64) List {
	d := drawing{dice: rand.New(rand.NewPCG(seed, 0))}
	if d.dice.IntN(5) == 0 {
		d.add(withConfirm)
	}
	if d.dice.IntN(3) == 0 {
		d.add(withOlderLedger)
	}
	guests := d.oneOf("g1|g1|g1 g2")
	for guest := range strings.FieldsSeq(guests) {
		d.add(d.fill("guest G ANY; ftctl protect G --replicas 1|1|2", guest))
	}
	later := map[int][]string{}
	for turn := range turns {
		guest := d.oneOf(strings.ReplaceAll(guests, " ", "|"))
		now, then, found := strings.Cut(d.fill(d.choose(), guest), " ... ")
		if found {
			due := turn + d.dice.IntN(5)
			later[due] = append(later[due], then)
		}
		for _, steps := range append([]string{d.disturb(now)}, later[turn]...) {
			d.add(steps)
			if d.dice.IntN(2) == 0 {
				d.add("wait 0.3|1|2|4|8|20")
			}
		}
	}
	return d.list
}

type drawing struct {
	dice *rand.Rand
	list List
}

func (d *drawing) choose() string {
	total := 0
	for _, c := range choices {
		total += c.weight
	}
	i, left := 0, d.dice.IntN(total)
	for ; left >= choices[i].weight; i++ {
		left -= choices[i].weight
	}
	return choices[i].steps
}

// fill names the guest and the hosts of a choice.
func (d *drawing) fill(steps, guest string) string {
	steps = strings.ReplaceAll(steps, "NEAR", "@G|@G|@G.1|@G.1|@leader|ANY")
	steps = strings.ReplaceAll(steps, "ANY", string(Hosts[d.dice.IntN(len(Hosts))]))
	return strings.ReplaceAll(steps, "G", guest)
}

// disturb interrupts some commands, and lets others run beside the next steps.
func (d *drawing) disturb(steps string) string {
	command, is := strings.CutPrefix(steps, "ftctl ")
	if !is {
		return steps
	}
	return []string{"ftctl ", "ftctl ", "ftctl ", "& ", "& ", "ctrl-c 0.01|0.3|1|3 "}[d.dice.IntN(6)] + command
}

func (d *drawing) add(steps string) {
	for line := range strings.SplitSeq(steps, ";") {
		var step Step
		for words := range strings.FieldsSeq(line) {
			if word := d.oneOf(words); word != "-" {
				step = append(step, word)
			}
		}
		d.list = append(d.list, step)
	}
}

func (d *drawing) oneOf(words string) string {
	all := strings.Split(words, "|")
	return all[d.dice.IntN(len(all))]
}
