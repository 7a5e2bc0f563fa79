// Pure: finds the commands in the plain text of a remedy.

const PROGRAMS = [
  'apt', 'apt-get', 'df', 'docker', 'ethtool', 'firewall-cmd', 'ip', 'ip6tables', 'iptables', 'journalctl', 'mkdir',
  'modprobe', 'nft', 'rm', 'swarmnet', 'sysctl', 'systemctl', 'timedatectl', 'ufw',
];
const PROGRAM = `(?:${PROGRAMS.join('|')})`;
/** Elsewhere, the name of a program is prose: "upgrade swarmnet there". */
const BEFORE_COMMAND = String.raw`(?<=^|[:;] |\(|\b(?:[Rr]un|with|check) )`;
/** Punctuation, a comment, or a place: "… on a manager". */
const AFTER_COMMAND = String.raw`(?=[;,] |\. [A-Z]|(?<![ .])\. ?$|\)| +# | on (?:a|the|this|that|each|every|both) |$)`;
/** Nothing in quotes or after a backslash ends a command. */
const ARGUMENTS = String.raw`(?:'[^']*'|"[^"]*"|\\.|[^'"\\])*?`;
const BARE_COMMAND = `${BEFORE_COMMAND}(?<bare>${PROGRAM}(?: ${ARGUMENTS})??)${AFTER_COMMAND}`;
const CODE = new RegExp(`\`(?<quoted>[^\`]+)\`|${BARE_COMMAND}`, 'g');
const STARTS_WITH_PROGRAM = new RegExp(`^${PROGRAM}(?: |$)`);

/** Splits a text into parts `{kind, text}`. The kind is "prose", "command", or "code" for other text in backticks. */
export function splitCommands(text) {
  const parts = [];
  let position = 0;
  for (const match of text.matchAll(CODE)) {
    const code = match.groups.quoted ?? match.groups.bare;
    parts.push({ kind: 'prose', text: text.slice(position, match.index) });
    parts.push({ kind: STARTS_WITH_PROGRAM.test(code) ? 'command' : 'code', text: code });
    position = match.index + match[0].length;
  }
  parts.push({ kind: 'prose', text: text.slice(position) });
  return parts.filter(part => part.text);
}
