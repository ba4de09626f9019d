// A shop for next.test.js. Its server mints grants, and its router keeps elements and pages in the browser.
import Link from "next/link";
import { Elements } from "./client.jsx";

export const dynamic = "force-dynamic";

export default function Layout({ children }) {
  return (
    <html lang="en">
      <body cloak-nodes={process.env.BROWSER_URL}>
        <Elements />
        <Link id="away" href="/accounts">
          Accounts
        </Link>
        {children}
      </body>
    </html>
  );
}
