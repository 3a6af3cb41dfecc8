// The web UI. The address is #/NAMESPACE/NAME for one job, or #/ for the list of all.

import { Feed } from './feed.js';
import { closeJob, redrawJob, showJob } from './job.js';
import { showJobs } from './jobs.js';
import { find, notice, pathOf, readColors } from './text.js';
import { takeToken } from './token.js';

let feed;

function route() {
  takeToken();
  feed?.close();
  closeJob();
  notice('');
  const [namespace, name] = location.hash.split('/').slice(1).map(decodeURIComponent);
  find('#jobs').hidden = Boolean(name);
  feed = name ? new Feed(`api/jobs/${pathOf({ namespace, name })}`, showJob) : new Feed('api/jobs', showJobs);
}

readColors();
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
  readColors();
  redrawJob();
});
addEventListener('hashchange', route);
route();
