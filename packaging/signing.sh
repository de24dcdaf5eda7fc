# shellcheck shell=bash
# The checks that packaging/release and packaging/repository make before they change anything.

# GnuPG asks for a passphrase on the terminal of its standard input, which these scripts and rpmsign redirect.
[ ! -t 0 ] || GPG_TTY=$(tty)
export GPG_TTY

die() { echo "packaging/${0##*/}: $*" >&2; exit 1; }

# need PROGRAM:PACKAGE..: exits unless all of these programs are installed. PACKAGE is the program's Debian package.
need() {
  local tool programs=() packages=()
  for tool; do
    command -v "${tool%:*}" >/dev/null || programs+=("${tool%:*}") packages+=("${tool#*:}")
  done
  [ ${#programs[@]} = 0 ] || die "${programs[*]} not found. On Debian, run apt-get install ${packages[*]}"
}

# signing_key KEY: prints the fingerprint of a GnuPG key, after it has checked that the key and the tools can sign a repository.
signing_key() {
  local fingerprints
  need gpg:gnupg apt-ftparchive:apt-utils createrepo_c:createrepo-c rpmsign:rpm flock:util-linux
  mapfile -t fingerprints < <(gpg --batch --with-colons --list-secret-keys -- "$1" 2>/dev/null |
    awk -F: '$1 == "fpr" && last == "sec" { print $10 } { last = $1 }')
  [ ${#fingerprints[@]} != 0 ] || die "GnuPG has no secret key '$1'. Run gpg --list-secret-keys to see your keys"
  [ ${#fingerprints[@]} = 1 ] || die "'$1' matches ${#fingerprints[@]} secret keys. Specify the key by its fingerprint"
  gpg --batch --local-user "${fingerprints[0]}" --detach-sign <<<test >/dev/null ||
    die "the key '$1' cannot sign. Check that it has not expired, and that GnuPG can ask for its passphrase"
  echo "${fingerprints[0]}"
}
