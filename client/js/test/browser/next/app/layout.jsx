// A shop for next.test.js, which adds the files of the guide. The other pages use the elements.
import Link from "next/link";
import { Elements } from "./client.jsx";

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
