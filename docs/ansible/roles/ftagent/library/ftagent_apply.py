"""The module ftagent_apply, which runs ftctl apply. Unlike the module command, it supports --check and --diff."""

from __future__ import annotations

import json
import re
import shutil
import time

from ansible.module_utils.basic import AnsibleModule

SETTLE_SECONDS = 120


def to_json(value):
    return json.dumps(value, ensure_ascii=False)


def file_lines(sections: dict) -> list[str]:
    """Returns the file for ftctl apply. Each entry has one line, so that the line number in an error identifies the entry."""
    lines = ["version: 1"]
    for section, entries in sections.items():
        if not entries:
            continue
        if isinstance(entries, dict):
            lines += [section + ":"] + [f"  {to_json(key)}: {to_json(value)}" for key, value in entries.items()]
        elif isinstance(entries, list):
            lines += [section + ":"] + ["  - " + to_json(entry) for entry in entries]
        else:
            lines += [f"{section}: {to_json(entries)}"]
    return lines


def await_settled(module):
    """Waits until the cluster has a leader and all hosts have reported, because their agents may have just been restarted."""
    deadline = time.monotonic() + SETTLE_SECONDS
    while True:
        code, stdout, stderr = module.run_command(module.params["ftctl"] + ["status", "-o", "json"])
        status = json.loads(stdout) if code == 0 else {}
        if status.get("settled"):
            return
        if time.monotonic() > deadline:
            module.fail_json(msg="the cluster is not ready: " + status.get("unsettled", error_text(stderr, [])))
        time.sleep(2)


def error_text(stderr, lines):
    """Returns the error of a failed command, with the entries of the file in place of their line numbers."""
    try:
        fault = json.loads(stderr.splitlines()[-1])
    except (IndexError, ValueError):  # The program could not run, or has crashed.
        return stderr.strip()
    text = re.sub(r"(?m)^stdin:(\d+)", lambda found: lines[int(found[1]) - 1].lstrip(" -"), fault["error"])
    return text + "\nhint: " + fault["hint"] if "hint" in fault else text


def diff_side(changes, side):
    """Returns the changed objects as they are before or after the changes. side is "before" or "after"."""
    lines = []
    for change in changes:
        if change["action"] == {"before": "add", "after": "remove"}[side]:
            continue
        lines.append(f"{change['type']} {change['name']}\n")
        lines += [f"  {value['key']}: {value[side]}\n" for value in change.get("values", []) if side in value]
    return "".join(lines)


def main():
    module = AnsibleModule(
        argument_spec={
            "ftctl": {"type": "list", "elements": "str", "required": True},
            "sections": {"type": "dict", "required": True},
            "wait": {"type": "bool", "default": True},
        },
        supports_check_mode=True,
    )
    ftctl = module.params["ftctl"]
    if module.check_mode and not shutil.which(ftctl[0]):
        module.exit_json(changed=True, msg="ftctl is not installed yet, so the differences are unknown")
    await_settled(module)
    lines = file_lines(module.params["sections"])
    flags = ["--dry-run"] if module.check_mode else ["--yes", "--reason=Ansible", "--wait=" + to_json(module.params["wait"])]
    code, stdout, stderr = module.run_command(ftctl + ["apply", "-f", "-", "-o", "json"] + flags, data="\n".join(lines))
    applied = json.loads(stdout) if stdout else {}
    changes = applied.get("changes", [])
    for warning in applied.get("warnings", []):
        module.warn(warning)
    for skipped in applied.get("skipped", []):
        module.warn(f"{lines[skipped['line'] - 1].lstrip(' -')} is skipped: {skipped['error']}")
    result = {"changed": applied.get("changed", bool(changes)), "changes": changes}
    result["diff"] = {side: diff_side(changes, side) for side in ("before", "after")}
    if code != 0:
        module.fail_json(msg=error_text(stderr, lines), rc=code, **result)
    module.exit_json(**result)


if __name__ == "__main__":
    main()
