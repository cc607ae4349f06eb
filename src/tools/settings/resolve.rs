//! Merges the sources of settings.

use logbus_client::{Candidate, ClientConfig, Guard, Properties, StoredProfiles, is_loopback};
use logbus_model::Warning;
use logbus_route::{PROXY_CONFIG, Route, SSH_CONFIG};

use crate::{
    BOOTSTRAP, BOOTSTRAP_VARIABLE, DEFAULT_BOOTSTRAP, PROFILE_VARIABLE, ProfileChoice, Service, ServiceInput, Source,
    addresses, guards, other_profiles,
};

/// The settings of one source.
#[derive(Clone, Debug)]
pub struct Layer {
    /// The source.
    pub source: Source,
    /// Its settings, under the Java client's names.
    pub properties: Properties,
}

/// Everything that can select or configure a cluster.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// The options and files, the strongest first.
    pub layers: Vec<Layer>,
    /// The profile of `-C`.
    pub typed_profile: Option<String>,
    /// The value of `LOGBUS_PROFILE`.
    pub profile_variable: Option<String>,
    /// The value of `LOGBUS_BOOTSTRAP_SERVER`.
    pub bootstrap_variable: Option<String>,
    /// Whether the current profile is meant for another cluster.
    pub ignores_current_profile: bool,
    /// Servers that a command contacts instead of the bootstrap servers: controllers, or the destination of a copy.
    pub other_servers: Option<String>,
    /// Whether the profile's cluster has reported `other_servers` as its own.
    pub are_other_servers_confirmed: bool,
    /// The service that a command contacts.
    pub service: Option<ServiceInput>,
    /// All profiles, whose guards follow their clusters.
    pub stored: StoredProfiles,
}

/// The settings of one cluster.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The merged settings, with their placeholders unresolved.
    pub properties: Properties,
    /// The servers to contact. They are missing if the source that has to name them does not.
    pub servers: Option<String>,
    /// That source.
    pub servers_source: Source,
    /// The profile that applies, wholly or in part.
    pub profile: Option<(String, ProfileChoice)>,
    /// Whether the servers are not those of the profile, so that its route and credentials do not apply.
    pub is_other_cluster: bool,
    /// The URLs of the service, if an option or a variable replaces those in the properties.
    pub service_url: Option<(String, Source)>,
    /// The settings that were not applied, and why.
    pub warnings: Vec<Warning>,
    layers: Vec<Layer>,
    /// The profiles that the client compares its cluster with.
    candidates: Vec<Candidate>,
    remember: Option<fn(&str, &str)>,
}

/// Returns whether a setting says where a cluster or one of its services is, or who connects to it.
pub fn belongs_to_cluster(key: &str) -> bool {
    const PREFIXES: [&str; 7] =
        ["bootstrap.", "security.", "ssl.", "sasl.", "logbus.oauth.", "logbus.connect.", "schema.registry."];
    PREFIXES.iter().any(|prefix| key.starts_with(prefix))
        || logbus_route::CONFIGS.contains(&key)
        || logbus_registry::is_credential(key)
}

impl Inputs {
    /// Returns the settings. `load` returns the named profile, or the current one if there is no name.
    ///
    /// # Errors
    /// The error of `load`.
    pub fn resolve<E>(
        self,
        load: impl FnOnce(Option<&str>) -> Result<Option<(String, Properties)>, E>,
    ) -> Result<Settings, E> {
        let named = self.layers.iter().find_map(|layer| Some((layer.properties.get(BOOTSTRAP)?, &layer.source)));
        let named = named.map(|(servers, source)| (servers.to_owned(), source.clone()));
        let (loaded, choice) = match (&self.typed_profile, &self.profile_variable) {
            (Some(name), _) => (load(Some(name))?, ProfileChoice::Typed),
            (None, Some(name)) => (load(Some(name))?, ProfileChoice::Variable),
            _ if named.is_some() || self.bootstrap_variable.is_some() || self.ignores_current_profile => {
                (None, ProfileChoice::Current)
            }
            _ => (load(None)?, ProfileChoice::Current),
        };
        let profile = loaded.as_ref().map(|(name, _)| (name.clone(), choice));
        let of_profile = loaded.map(|(name, properties)| Layer { source: Source::Profile(name, choice), properties });
        let named = self.other_servers.map(|servers| (servers, Source::CommandLine)).or(named);
        let (servers, servers_source) = match (named, &of_profile, self.bootstrap_variable) {
            (Some((servers, source)), ..) => (Some(servers), source),
            (None, Some(layer), _) => (layer.properties.get(BOOTSTRAP).map(str::to_owned), layer.source.clone()),
            (None, None, Some(servers)) => (Some(servers), Source::Variable(BOOTSTRAP_VARIABLE)),
            (None, None, None) => (Some(DEFAULT_BOOTSTRAP.to_owned()), Source::Default),
        };
        let mut settings = Settings {
            properties: Properties::default(),
            servers,
            servers_source,
            profile,
            is_other_cluster: false,
            service_url: None,
            warnings: Vec::new(),
            layers: self.layers,
            candidates: Vec::new(),
            remember: self.stored.remember,
        };
        let mut conflict = of_profile.and_then(|layer| settings.add_profile(layer, self.are_other_servers_confirmed));
        settings.merge();
        let mut contacted = settings.server_addresses();
        if let Some(input) = &self.service {
            settings.service_url = settings.replacing_url(input);
            contacted.extend(settings.service_addresses(input.service));
            conflict = conflict.or_else(|| settings.two_servers_of(input.service));
        }

        let current = self.stored.current.as_deref().filter(|_| !self.ignores_current_profile);
        settings.add_other_profiles(&self.stored, current, self.service.map(|input| input.service));

        if let Some(Conflict { fact, advice }) = conflict.or_else(|| settings.hidden_route_to(&contacted)) {
            settings.properties.set(Guard::REFUSAL, format!("{fact}; {advice}"));
            settings.warnings.push(Warning::observation(fact));
        }
        Ok(settings)
    }
}

/// Two sources that may mean different clusters. A read warns, and a change is refused.
struct Conflict {
    fact: String,
    advice: String,
}

impl Settings {
    /// Has a client of these settings look for the profiles of the cluster that it reaches.
    pub fn recognize_profiles(&self, config: &mut ClientConfig) {
        if !self.candidates.is_empty() {
            config.recognize(self.candidates.clone(), self.remember);
        }
    }

    /// Returns the source of a setting.
    pub fn source_of(&self, key: &str) -> &Source {
        let layer = self.layers.iter().find(|layer| layer.properties.get(key).is_some());
        layer.map_or(&Source::Default, |layer| &layer.source)
    }

    /// Returns the settings of the client file.
    pub fn file(&self) -> Option<&Properties> {
        self.layers.iter().find(|layer| matches!(layer.source, Source::File(_))).map(|layer| &layer.properties)
    }

    /// Returns each guard of each source, with its value.
    pub fn guards(&self) -> impl Iterator<Item = (&'static str, &str, &Source)> {
        guards::CONFIGS.into_iter().flat_map(|key| {
            let layers = self.layers.iter();
            layers.filter_map(move |layer| Some((key, guards::restriction(&layer.properties, key)?, &layer.source)))
        })
    }

    /// Returns the line that names the cluster, unless the command line does, or it is the local default.
    pub fn cluster_notice(&self) -> Option<String> {
        let is_hidden = !self.servers_source.is_typed() && self.servers_source != Source::Default;
        let servers = self.servers.as_deref().filter(|_| is_hidden)?;
        let first = servers.split_once(',').map_or_else(|| servers.to_owned(), |(first, _)| format!("{first},…"));
        Some(format!("cluster {first}{}, from {}", self.tunnel_text(), self.servers_source))
    }

    /// Returns whether the user has selected the cluster with a variable, and nothing protects it.
    pub fn is_exported_and_unguarded(&self) -> bool {
        let is_exported =
            matches!(self.servers_source, Source::Variable(_) | Source::Profile(_, ProfileChoice::Variable));
        is_exported && self.guards().next().is_none()
    }

    /// Like [`Settings::cluster_notice`], for a service.
    pub fn service_notice(&self, service: Service) -> Option<String> {
        let (address, source) = self.service_addresses(service).into_iter().next()?;
        let source = if source.is_typed() { self.hidden_tunnel_source()? } else { &source };
        Some(format!("{} {address}{}, from {source}", service.noun(), self.tunnel_text()))
    }

    /// Returns the `HOST:PORT` of each server of a service, with its source.
    pub fn service_addresses(&self, service: Service) -> Vec<(String, Source)> {
        let configured =
            service.urls(&self.properties).map(|(key, urls)| (urls.to_owned(), self.source_of(key).clone()));
        let lists = self.service_url.clone().map_or_else(|| configured.collect(), |replacing| vec![replacing]);
        let each = |(urls, source): (String, Source)| {
            addresses::of_urls(&urls).into_iter().map(move |at| (at, source.clone()))
        };
        lists.into_iter().flat_map(each).collect()
    }

    fn server_addresses(&self) -> Vec<(String, Source)> {
        let servers = addresses::servers(self.servers.as_deref().unwrap_or_default());
        servers.into_iter().map(|server| (server, self.servers_source.clone())).collect()
    }

    /// An invalid route is reported when the client is created.
    fn route(&self) -> Option<Route> {
        Route::from_configs(|key| self.properties.get(key)).ok()
    }

    fn tunnel_text(&self) -> String {
        self.route().filter(Route::is_tunneled).map(|route| format!(" through {route}")).unwrap_or_default()
    }

    /// Returns the source of a setting, if the command line does not show it.
    fn hidden_source_of(&self, key: &str) -> Option<&Source> {
        self.properties.get(key).map(|_| self.source_of(key)).filter(|source| !source.is_typed())
    }

    fn hidden_tunnel_source(&self) -> Option<&Source> {
        self.hidden_source_of(SSH_CONFIG).or_else(|| self.hidden_source_of(PROXY_CONFIG))
    }

    /// Returns a service's typed URL, or else that of its variable. As for the servers, the variable replaces only
    /// the current profile's.
    fn replacing_url(&mut self, input: &ServiceInput) -> Option<(String, Source)> {
        if let Some(url) = &input.typed {
            return Some((url.clone(), Source::CommandLine));
        }
        let mut named =
            self.layers.iter().filter(|layer| !matches!(layer.source, Source::Profile(_, ProfileChoice::Current)));
        let is_named = named.any(|layer| input.service.urls(&layer.properties).next().is_some());
        let url = input.variable.clone().filter(|_| !is_named)?;
        let variable = input.service.variable();
        if let Some((profile, _)) = &self.profile {
            let fact = format!("{variable} is used, and may belong to another cluster than profile {profile}");
            self.warnings.push(Warning::observation(fact));
        }
        Some((url, Source::Variable(variable)))
    }

    /// Finds a client file and a profile, both typed, that give a service different servers. A typed URL settles it.
    fn two_servers_of(&self, service: Service) -> Option<Conflict> {
        let typed = self.layers.iter().filter(|layer| layer.source.is_typed() && self.service_url.is_none());
        let servers = |layer: &Layer| {
            Vec::from_iter(service.urls(&layer.properties).flat_map(|(_, urls)| addresses::of_urls(urls)))
        };
        let mut named = typed.map(|layer| (&layer.source, servers(layer))).filter(|(_, list)| !list.is_empty());
        let ((first, used), (second, other)) = (named.next()?, named.next()?);
        (*first != Source::CommandLine && !addresses::overlap(&used, &other)).then(|| Conflict {
            fact: format!(
                "{first} names the {} server {}, but {second} names {}",
                service.noun(),
                used.join(","),
                other.join(",")
            ),
            advice: "leave out one of them, or pass the URL as an option".to_owned(),
        })
    }

    /// Adds the profile, without its route and credentials if the servers are not its own.
    fn add_profile(&mut self, mut layer: Layer, is_confirmed: bool) -> Option<Conflict> {
        let own = [BOOTSTRAP, "bootstrap.controllers"].map(|key| layer.properties.get(key).unwrap_or_default());
        // With -C and -b, the user states that this is an address of the profile's cluster.
        let are_both_typed = layer.source.is_typed() && self.servers_source == Source::CommandLine;
        let may_differ = !is_confirmed && !are_both_typed && self.servers_source != layer.source && own != [""; 2];
        let foreign = self.servers.clone().filter(|servers| may_differ && !addresses::are_all_in(servers, &own));
        let mut conflict = None;
        if let Some(servers) = foreign {
            self.is_other_cluster = true;
            let shares_a_server = addresses::overlap(&addresses::servers(&servers), &addresses::servers(own[0]));
            let withheld = remove_if(&mut layer.properties, belongs_to_cluster);
            let profile = &layer.source;
            if profile.is_typed() && !shares_a_server {
                let fact = format!("{} names {servers}, which is not a server of {profile}", self.servers_source);
                conflict =
                    Some(Conflict { fact, advice: "leave out one of them, or name the servers with -b".to_owned() });
            } else if withheld.iter().any(|key| !key.starts_with("bootstrap.")) {
                self.warnings.push(Warning::unused(format!(
                    "{servers} is not a server of {profile}, so its route and credentials are not used; if it is the \
                     same cluster, add it to the profile's bootstrap.servers or bootstrap.controllers"
                )));
            }
        }
        self.layers.push(layer);
        conflict
    }

    /// Adds the guards of the profiles that have an address of the cluster or of the service.
    fn add_other_profiles(&mut self, stored: &StoredProfiles, current: Option<&str>, service: Option<Service>) {
        let chosen = self.profile.as_ref().map(|(name, _)| name.as_str()).or(current);
        self.candidates = other_profiles::candidates(stored, chosen, &self.properties);
        let route = self.route().unwrap_or_default();
        let mut servers = Vec::from_iter(self.server_addresses().iter().map(|(server, _)| route.target(server)));

        // A profile's servers are its own on any route. Under another address, only the cluster can tell.
        if self.profile.is_some() {
            let chosen = self.candidates.iter_mut().find(|candidate| candidate.is_chosen);
            if let (Some(chosen), Source::Profile(..)) = (chosen, &self.servers_source) {
                chosen.addresses = servers;
            }
            return;
        }

        let mut candidates = self.candidates.clone();
        if let Some(service) = service {
            candidates.extend(other_profiles::of_service(&self.candidates, stored, service, &self.properties));
            if self.servers_source == Source::Default {
                servers.clear();
            }
            servers.extend(self.service_addresses(service).into_iter().map(|(address, _)| address));
        }

        let recognized = Candidate::of_cluster(&candidates, &servers, None);
        let lenders = stored.all.iter().filter(|profile| recognized.iter().any(|it| it.name == profile.name));
        for layer in lenders.filter_map(other_profiles::layer) {
            // A refusal names the profile that is read-only, if one is.
            if guards::restriction(&self.properties, Guard::READ_ONLY).is_none() {
                self.properties.set(Guard::LENDER, layer.properties.get(Guard::LENDER).unwrap_or_default());
            }
            guards::add_guards(&mut self.properties, &layer.properties);
            self.layers.push(layer);
        }
    }

    fn merge(&mut self) {
        for index in (0..self.layers.len()).rev() {
            let (stronger, weaker) = self.layers.split_at_mut(index + 1);
            weaker.iter_mut().for_each(|layer| remove_replaced(&mut layer.properties, &stronger[index].properties));
        }
        for layer in self.layers.iter().rev() {
            let before = std::mem::take(&mut self.properties);
            self.properties = layer.properties.over(&before);
            let restored = guards::add_guards(&mut self.properties, &before);
            let is_lifted = |key: &&str| {
                layer.properties.get(key).is_some() && guards::restriction(&layer.properties, key).is_none()
            };
            let warning = |key| format!("{key} from {} has no effect: it cannot lift a guard", layer.source);
            self.warnings.extend(restored.into_iter().filter(is_lifted).map(warning).map(Warning::unused));
        }
    }

    /// `localhost` may mean this machine, or the other end of a tunnel that a forgotten profile still selects.
    fn hidden_route_to(&self, contacted: &[(String, Source)]) -> Option<Conflict> {
        let profile = logbus_route::CONFIGS.into_iter().find_map(|key| self.hidden_source_of(key))?;
        let route = self.route()?;
        let has_tunnel = self.hidden_tunnel_source().is_some();
        let mut local = contacted.iter().filter(|(address, source)| source != profile && is_loopback(address));
        let (address, _) = local.find(|(address, _)| has_tunnel || route.is_mapped(address))?;
        let way = if has_tunnel { format!("through {route}") } else { format!("to {}", route.target(address)) };
        let otherwise = match profile {
            Source::Profile(_, ProfileChoice::Current) => "run `logbus profiles use --none`".to_owned(),
            _ => format!("unset {PROFILE_VARIABLE}"),
        };
        Some(Conflict {
            fact: format!("{address} is not this machine: {profile} leads it {way}"),
            advice: format!(
                "to change that cluster, pass the profile with -C, or its file with --command-config; otherwise {otherwise}"
            ),
        })
    }
}

/// Removes from a weaker source its tunnel if a stronger one has another, and the credentials of a service whose URL
/// the stronger one replaces.
fn remove_replaced(weaker: &mut Properties, stronger: &Properties) {
    let is_tunnel = |key: &str| [SSH_CONFIG, PROXY_CONFIG].contains(&key);
    if stronger.iter().any(|(key, _)| is_tunnel(key)) {
        remove_if(weaker, is_tunnel);
    }
    logbus_connect::withhold_credentials(weaker, stronger);
    if stronger.get(logbus_registry::URL_CONFIG).is_some_and(|url| Some(url) != weaker.get(logbus_registry::URL_CONFIG))
    {
        remove_if(weaker, logbus_registry::is_credential);
    }
}

/// Returns the keys that it has removed.
fn remove_if(properties: &mut Properties, is_removed: impl Fn(&str) -> bool) -> Vec<String> {
    let keys = Vec::from_iter(properties.iter().map(|(key, _)| key.to_owned()).filter(|key| is_removed(key)));
    keys.iter().for_each(|key| properties.remove(key));
    keys
}
