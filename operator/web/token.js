// The token that the buttons of some runs need. It comes in the address's fragment, #token=TOKEN, which the browser
// sends to no server. It is kept in the tab's storage: a cookie would also go to other users' ports on the same host.

const PREFIX = '#token=';

// Moves a token from the address into the storage.
export function takeToken() {
  if (!location.hash.startsWith(PREFIX)) return;
  sessionStorage.setItem('token', encodeURIComponent(location.hash.slice(PREFIX.length)));
  history.replaceState(null, '', location.pathname);
}

export function authorization() {
  const token = sessionStorage.getItem('token');
  return token ? { Authorization: `Bearer ${token}` } : {};
}

// Whether the server accepts the token; undefined if it does not answer.
export function isAuthorized() {
  return fetch('api/token', { headers: authorization() })
    .then((answer) => answer.json())
    .then(({ valid }) => valid)
    .catch(() => undefined);
}
