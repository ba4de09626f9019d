// The upstreams of the relay: Mailpit, and a private Postfix that delivers to it. Both listen on loopback.
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { freeAddress, workplace } from "./console-rig.js";
import { portOf } from "./gateway-rig.js";
import { findProgram, until } from "./rig.js";

/** Returns a reader of the Mailpit whose pages are at `port`. */
export function mailbox(port) {
  const get = async (path) => (await fetch(`http://127.0.0.1:${port}/api/v1/${path}`)).json();

  /** Returns all mails as Mailpit has parsed them, oldest first, with their `headers` and the envelope's recipient `to`. */
  async function all() {
    const { messages } = await get("messages?limit=500");
    return Promise.all(
      messages.reverse().map(async ({ ID }) => {
        const [mail, headers] = await Promise.all([get(`message/${ID}`), get(`message/${ID}/headers`)]);
        return { ...mail, headers, to: headers.Received[0].match(/for <(.*?)>/)[1] };
      }),
    );
  }

  /** Waits for a mail to an address whose subject or text matches, and returns it. */
  async function find(address, pattern) {
    let found;
    await until(async () => {
      const mails = await all();
      found = mails.find(({ to, Subject, Text }) => to === address && pattern.test(`${Subject}\n${Text}`));
      return found !== undefined || mails.map(({ to, Subject, Text }) => [to, Subject, Text]);
    });
    return found;
  }
  const part = async ({ ID }, { PartID }) =>
    Buffer.from(await (await fetch(`http://127.0.0.1:${port}/api/v1/message/${ID}/part/${PartID}`)).arrayBuffer());
  return { all, find, part };
}

/** Makes a certificate for 127.0.0.1, and returns the paths of its two files. */
export function makeCertificate(place) {
  const [cert, key] = [place.path("cert.pem"), place.path("key.pem")];
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mail";
  const args = [...request.split(" "), "-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key];
  execFileSync("openssl", args, { stdio: "pipe" });
  return { cert, key };
}

/**
 * Starts Debian's Postfix from its unpacked package. It takes mail only after STARTTLS and a login as `shop`, and
 * hands all of it to `relayhost`. It refuses the address `refused`, and bounces `bounced`.
 *
 * Postfix must start as root and then change its user, which a user namespace with one id does not allow. So it runs
 * as an ordinary user, and uid_wrapper answers those calls.
 */
export async function startPostfix(t, { password, relayhost, refused, bounced }) {
  let master;
  t.after(() => master?.kill("SIGTERM") && master.ended); // unlike SIGKILL, this ends its children too
  const place = workplace(t);
  const [address, dir] = [await freeAddress(), place.path(".")];
  const usr = join(dirname(findProgram("postfix")), "..");
  const [uid, gid] = process.getuid() === 0 ? [65534, 65534] : [process.getuid(), process.getgid()];
  const { cert, key } = makeCertificate(place);
  for (const name of "pid public private incoming active deferred defer bounce trace hold corrupt".split(" ")) {
    mkdirSync(place.path(`queue/${name}`), { recursive: true });
  }
  for (const name of ["data", "sasl"]) mkdirSync(place.path(name));
  const env = {
    MAIL_CONFIG: dir,
    SASL_CONF_PATH: place.path("sasl"),
    LD_LIBRARY_PATH: join(usr, "lib/postfix"),
    LD_PRELOAD: "libuid_wrapper.so libnss_wrapper.so",
    UID_WRAPPER: "1",
    UID_WRAPPER_ROOT: "1",
    NSS_WRAPPER_PASSWD: place.path("passwd"),
    NSS_WRAPPER_GROUP: place.path("group"),
  };
  place.write("passwd", `postfix:x:${uid}:${gid}::/:/bin/false\nnobody:x:65533:65533::/:/bin/false\n`);
  place.write("group", `postfix:x:${gid}:\npostdrop:x:65532:\n`);
  place.write("sasl/smtpd.conf", `auxprop_plugin: sasldb\nmech_list: PLAIN\nsasldb_path: ${dir}/sasldb\n`);
  execFileSync("saslpasswd2", ["-p", "-f", place.path("sasldb"), "-u", "shop.example", "shop"], { input: password });
  place.write(
    "main.cf",
    `compatibility_level = 3.6
myhostname = mail.shop.example
queue_directory = ${dir}/queue
data_directory = ${dir}/data
meta_directory = ${dir}
daemon_directory = ${usr}/lib/postfix/sbin
import_environment = ${Object.keys(env).join(" ")}
maillog_file = ${dir}/data/log
maillog_file_prefixes = ${dir}
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mydestination =
alias_maps =
local_recipient_maps =
relayhost = [127.0.0.1]:${portOf(relayhost)}
smtp_dns_support_level = disabled
smtpd_peername_lookup = no
smtpd_tls_security_level = encrypt
smtpd_tls_chain_files = ${key} ${cert}
smtpd_tls_received_header = yes
smtpd_sasl_auth_enable = yes
smtpd_sasl_local_domain = shop.example
smtpd_sasl_authenticated_header = yes
cyrus_sasl_config_path = ${dir}/sasl
smtpd_relay_restrictions = permit_sasl_authenticated, reject
smtpd_recipient_restrictions = check_recipient_access inline:{ ${refused}=REJECT }
header_checks = regexp:{ { /^To:.*${bounced}/ FILTER error:no such mailbox } }
`,
  );
  place.write(
    "master.cf",
    `${address} inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
tlsmgr unix - - n - 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
smtp unix - - n - - smtp
error unix - - n - - error
anvil unix - - n - 1 anvil
postlog unix-dgram n - n - 1 postlogd
`,
  );
  // Postfix waits until main.cf is some seconds old.
  execFileSync("touch", ["-d", "1 minute ago", place.path("main.cf")]);
  let change = [];
  if (process.getuid() === 0) {
    execFileSync("chown", ["-R", `${uid}:${gid}`, dir]);
    change = ["--reuid", uid, "--regid", gid, "--clear-groups"];
  }
  const variables = Object.entries(env).map((pair) => pair.join("="));
  const command = ["--pdeathsig", "TERM", "env", ...variables, join(usr, "lib/postfix/sbin/master")];
  master = place.spawn("setpriv", [...change, ...command]);
  const log = () => place.read("data/log");
  await until(() => /daemon started/.test(log()) || log());
  return { address, cert, log };
}
