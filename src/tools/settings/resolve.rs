//! Merges the sources of settings.

use logbus_client::{Guard, Properties};
use logbus_route::{PROXY_CONFIG, Route, SSH_CONFIG};

use crate::{BOOTSTRAP, DEFAULT_BOOTSTRAP, PROFILE_VARIABLE, ProfileChoice, Source, addresses, guards};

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
    /// The settings that were not applied, and why.
    pub warnings: Vec<String>,
    layers: Vec<Layer>,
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
            (None, None, Some(servers)) => (Some(servers), Source::Variable),
            (None, None, None) => (Some(DEFAULT_BOOTSTRAP.to_owned()), Source::Default),
        };
        let ((properties, is_other_cluster, warnings), layers) = (Default::default(), self.layers);
        let mut settings =
            Settings { properties, servers, servers_source, profile, is_other_cluster, warnings, layers };
        settings.add_profile(of_profile);
        settings.merge();
        settings.refuse_changes_if_ambiguous();
        Ok(settings)
    }
}

impl Settings {
    /// Returns the source of a setting.
    pub fn source_of(&self, key: &str) -> &Source {
        let layer = self.layers.iter().find(|layer| layer.properties.get(key).is_some());
        layer.map_or(&Source::Default, |layer| &layer.source)
    }

    /// Returns each guard of each source, with its value.
    pub fn guards(&self) -> impl Iterator<Item = (&'static str, &str, &Source)> {
        guards::CONFIGS.into_iter().flat_map(|key| {
            let layers = self.layers.iter();
            layers.filter_map(move |layer| Some((key, guards::restriction(&layer.properties, key)?, &layer.source)))
        })
    }

    /// Returns the sentence that names the cluster, unless the command line does.
    pub fn cluster_notice(&self) -> Option<String> {
        let servers = self.servers.as_ref().filter(|_| !self.servers_source.is_typed())?;
        let tunnel = self.route().filter(Route::is_tunneled).map(|route| format!(" through {route}"));
        Some(format!("cluster {servers}{}, from {}", tunnel.unwrap_or_default(), self.servers_source))
    }

    /// An invalid route is reported when the client is created.
    fn route(&self) -> Option<Route> {
        Route::from_configs(|key| self.properties.get(key)).ok()
    }

    /// Adds the profile, without its route and credentials if the servers are not its own.
    fn add_profile(&mut self, profile: Option<Layer>) {
        let Some((mut layer, (name, choice))) = profile.zip(self.profile.clone()) else { return };
        let own = [BOOTSTRAP, "bootstrap.controllers"].map(|key| layer.properties.get(key).unwrap_or_default());
        let is_own = |servers: &String| addresses::are_all_in(servers, &own);
        let are_both_typed = choice == ProfileChoice::Typed && self.servers_source == Source::CommandLine;
        let is_foreign = !are_both_typed && self.servers_source != layer.source && own != [""; 2];
        if let Some(servers) = self.servers.as_ref().filter(|servers| is_foreign && !is_own(servers)) {
            self.is_other_cluster = true;
            let withheld = remove_if(&mut layer.properties, belongs_to_cluster);
            self.warnings.extend(withheld.iter().any(|key| !key.starts_with("bootstrap.")).then(|| {
                format!(
                    "{servers} is not a server of {}, so its route and credentials are not used; if it is the same \
                     cluster, add it to the profile or pass -C {name} with -b",
                    layer.source
                )
            }));
        }
        self.layers.push(layer);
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
            self.warnings.extend(restored.into_iter().filter(is_lifted).map(warning));
        }
    }

    /// `localhost` may mean this machine, or the other end of a tunnel that an exported profile still selects.
    fn refuse_changes_if_ambiguous(&mut self) {
        let is_hidden = |key: &&str| self.properties.get(key).is_some() && !self.source_of(key).is_typed();
        let hidden = Vec::from_iter(logbus_route::CONFIGS.into_iter().filter(is_hidden));
        let Some(route) = self.route().filter(|_| self.servers_source.is_typed() && !hidden.is_empty()) else { return };
        let has_tunnel = hidden.contains(&SSH_CONFIG) || hidden.contains(&PROXY_CONFIG);
        let mut local = addresses::local(self.servers.as_deref().unwrap_or_default());
        let Some(server) = local.find(|server| has_tunnel || route.is_mapped(server)) else { return };
        let way = if has_tunnel { format!("through {route}") } else { format!("to {}", route.target(&server)) };
        let fact = format!("{server} is not this machine: {} leads it {way}", self.source_of(hidden[0]));
        let advice = "to change that cluster, pass the profile with -C, or its file with --command-config";
        self.properties.set(Guard::REFUSAL, format!("{fact}; {advice}; otherwise unset {PROFILE_VARIABLE}"));
        self.warnings.push(fact);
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
